// The body of the clock's stub (linux/clock.rs).

// clock_gettime(clock: edi, time: rsi). The page has the time, the number of readings since that was set, and the epoch in seconds.
.Lsimulated:
    cmp edi, 31
    ja 4f
    mov eax, {clocks}
    bt eax, edi
    jnc 4f
    movabs r8, {data}
    cmp qword ptr [r8 + 8], {readings}
    jb 2f
    mov eax, {sched_yield}
    syscall
2:  inc qword ptr [r8 + 8]
    imul rax, qword ptr [r8 + 8], {reading}
    add rax, [r8]
    xor edx, edx
    mov ecx, {second}
    div rcx
    mov ecx, {wall}
    bt ecx, edi
    jnc 3f
    add rax, [r8 + 16]
3:  mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret
4:  mov eax, {clock_gettime}
    syscall
    ret
// gettimeofday(time: rdi, zone: rsi)
.org .Lsimulated + {slot}
    test rsi, rsi
    jz 2f
    mov qword ptr [rsi], 0
2:  test rdi, rdi
    jz 3f
    mov rsi, rdi
    xor edi, edi
    call .Lsimulated
    mov rax, [rsi + 8]
    xor edx, edx
    mov ecx, 1000
    div rcx
    mov [rsi + 8], rax
3:  xor eax, eax
    ret
// time(seconds: rdi)
.org .Lsimulated + 2 * {slot}
    push rdi
    sub rsp, 16
    mov rsi, rsp
    xor edi, edi
    call .Lsimulated
    pop rax
    pop rdi
    pop rdi
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  ret
// getcpu(cpu: rdi, node: rsi)
.org .Lsimulated + 3 * {slot}
    xor eax, eax
    test rdi, rdi
    jz 2f
    mov [rdi], eax
2:  test rsi, rsi
    jz 3f
    mov [rsi], eax
3:  ret
// getrandom fails, so that libraries make the system call.
.org .Lsimulated + 4 * {slot}
    mov rax, -{missing}
    ret
