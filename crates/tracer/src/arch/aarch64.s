// The body of the clock's stub (linux/clock/stub.rs). `hint #34` is `bti c`: the kernel may guard the vDSO's entries.

// gettimeofday(time: x0, zone: x1). The kernel's time zone is obsolete, and zero unless somebody has set it.
.org .Lstub + {gettimeofday}
    hint #34
    cbz x1, 2f
    str xzr, [x1]
2:  cbz x0, 3f
    stp x0, x30, [sp, #-16]!
    mov x1, x0
    mov w0, #0
    bl .Lclock_gettime
    ldp x1, x30, [sp], #16
    ldr x2, [x1, #8]
    mov x3, #1000
    udiv x2, x2, x3
    str x2, [x1, #8]
3:  mov w0, #0
    ret
// This vDSO has no time(2); the C library reads clock {coarse} for it.
.org .Lstub + {time}
.Lsecond:
    .quad {second}
// Jumps to the original clock_gettime.
.Loriginal:
    adr x16, .Lstub
    ldr x17, [x16]
    add x16, x16, x17
    br x16
// clock_gettime(clock: w0, time: x1)
.org .Lstub + {clock_gettime}
.Lclock_gettime:
    hint #34
    cmp w0, #31
    b.hi .Loriginal
    adr x2, .Lstub + {shifts}
    mov w3, #{wall}
    lsr w3, w3, w0
    tbnz w3, #0, 2f
    add x2, x2, #{shift_length}
    mov w3, #{monotonic}
    lsr w3, w3, w0
    tbz w3, #0, .Loriginal
// x19: the shift; w20: the clock; x21: the result's address; x22: the sequence number; at sp + 48: the real monotonic time.
2:  stp x29, x30, [sp, #-64]!
    mov x29, sp
    stp x19, x20, [sp, #16]
    stp x21, x22, [sp, #32]
    mov x19, x2
    mov w20, w0
    mov x21, x1
.Lread:
    adr x2, .Lstub + {sequence}
    ldar x22, [x2]
    tbz x22, #0, 2f
    mov x8, #{sched_yield}
    svc #0
    b .Lread
2:  mov w0, w20
    mov x1, x21
    bl .Loriginal
    cbnz w0, .Lreturn
// x4: the sum so far. A constant shift needs no second reading.
    mov x4, #0
    ldr x2, [x19, #{rate}]
    ldr x3, [x19, #{half_period}]
    orr x2, x2, x3
    cbz x2, .Ladd
    mov w0, #{base}
    add x1, sp, #48
    bl .Loriginal
    ldp x0, x1, [sp, #48]
    ldr x2, .Lsecond
    madd x0, x0, x2, x1
    ldr x1, [x19, #{since}]
    sub x0, x0, x1
    ldr x1, [x19, #{rate}]
    mul x2, x0, x1
    smulh x3, x0, x1
    extr x4, x3, x2, #{places}
    ldr x1, [x19, #{half_period}]
    cbz x1, .Ladd
    udiv x0, x0, x1
    tbz x0, #0, .Ladd
    ldr x1, [x19, #{strobe}]
    add x4, x4, x1
.Ladd:
    ldr x1, [x19, #{offset}]
    add x4, x4, x1
// Without the barrier, the CPU could read the sequence number before the shift. The original has made a load depend on its counter.
    dmb ishld
    ldr x1, .Lstub + {sequence}
    cmp x1, x22
    b.ne .Lread
    ldp x0, x1, [x21]
    ldr x2, .Lsecond
    madd x0, x0, x2, x1
    adds x0, x0, x4
    csel x0, xzr, x0, mi
    udiv x1, x0, x2
    msub x0, x1, x2, x0
    stp x1, x0, [x21]
    mov w0, #0
.Lreturn:
    ldp x21, x22, [sp, #32]
    ldp x19, x20, [sp, #16]
    ldp x29, x30, [sp], #64
    ret
