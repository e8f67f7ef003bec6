// The body of the clock's stub (linux/clock/stub.rs).

// gettimeofday(time: rdi, zone: rsi). The kernel's time zone is obsolete, and zero unless somebody has set it.
.org .Lstub + {gettimeofday}
    test rsi, rsi
    jz 2f
    mov qword ptr [rsi], 0
2:  test rdi, rdi
    jz 3f
    push rdi
    mov rsi, rdi
    xor edi, edi
    call .Lclock_gettime
    pop rdi
    mov rax, [rdi + 8]
    xor edx, edx
    mov ecx, 1000
    div rcx
    mov [rdi + 8], rax
3:  xor eax, eax
    ret
// time(seconds: rdi)
.org .Lstub + {time}
    push rdi
    sub rsp, 16
    mov rsi, rsp
    mov edi, {coarse}
    call .Lclock_gettime
    pop rax
    pop rdi
    pop rdi
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  ret
// Jumps to the original clock_gettime.
.Loriginal:
    lea rax, [rip + .Lstub]
    add rax, [rax]
    jmp rax
// clock_gettime(clock: edi, time: rsi)
.org .Lstub + {clock_gettime}
.Lclock_gettime:
    cmp edi, 31
    ja .Loriginal
    lea rdx, [rip + .Lstub + {shifts}]
    mov eax, {wall}
    bt eax, edi
    jc 2f
    add rdx, {shift_length}
    mov eax, {monotonic}
    bt eax, edi
    jnc .Loriginal
// rbx: the shift; r12: the clock; r13: the result's address; r14: the sequence number; at rsp: the real monotonic time.
2:  push rbx
    push r12
    push r13
    push r14
    sub rsp, 24
    mov rbx, rdx
    mov r12d, edi
    mov r13, rsi
.Lread:
    mov r14, [rip + .Lstub + {sequence}]
    test r14b, 1
    jz 2f
    mov eax, {sched_yield}
    syscall
    jmp .Lread
2:  mov edi, r12d
    mov rsi, r13
    call .Loriginal
    test eax, eax
    jnz .Lreturn
// r8: the sum so far. A constant shift needs no second reading.
    xor r8d, r8d
    mov rax, [rbx + {rate}]
    or rax, [rbx + {half_period}]
    jz .Ladd
    mov edi, {base}
    mov rsi, rsp
    call .Loriginal
    imul rsi, qword ptr [rsp], {second}
    add rsi, [rsp + 8]
    sub rsi, [rbx + {since}]
    mov rax, rsi
    imul qword ptr [rbx + {rate}]
    shrd rax, rdx, {places}
    mov r8, rax
    mov rcx, [rbx + {half_period}]
    test rcx, rcx
    jz .Ladd
    mov rax, rsi
    xor edx, edx
    div rcx
    test al, 1
    jz .Ladd
    add r8, [rbx + {strobe}]
.Ladd:
    add r8, [rbx + {offset}]
// Without the fence, the CPU could read the sequence number before its time stamp counter.
    lfence
    cmp r14, [rip + .Lstub + {sequence}]
    jne .Lread
    imul rax, qword ptr [r13], {second}
    add rax, [r13 + 8]
    xor edx, edx
    add rax, r8
    cmovs rax, rdx
    mov ecx, {second}
    div rcx
    mov [r13], rax
    mov [r13 + 8], rdx
    xor eax, eax
.Lreturn:
    add rsp, 24
    pop r14
    pop r13
    pop r12
    pop rbx
    ret
