// The body of the clock's stub (linux/clock.rs).

// clock_gettime(clock: w0, time: x1). The page has the time, the number of readings since that was set, and the epoch in seconds.
.Lsimulated:
    cmp w0, #31
    b.hi 4f
    mov w2, #{clocks}
    lsr w2, w2, w0
    tbz w2, #0, 4f
    mov x3, #{data}
    ldr x4, [x3, #8]
    cmp x4, #{readings}
    b.lo 2f
    mov x5, x0
    mov x8, #{sched_yield}
    svc #0
    mov x0, x5
2:  ldp x5, x4, [x3]
    add x4, x4, #1
    str x4, [x3, #8]
    mov x2, #{reading}
    madd x5, x4, x2, x5
    movz x2, #({second} & 0xffff)
    movk x2, #({second} >> 16), lsl #16
    udiv x4, x5, x2
    msub x5, x4, x2, x5
    mov w2, #{wall}
    lsr w2, w2, w0
    tbz w2, #0, 3f
    ldr x2, [x3, #16]
    add x4, x4, x2
3:  stp x4, x5, [x1]
    mov x0, #0
    ret
4:  mov x8, #{clock_gettime}
    svc #0
    ret
// gettimeofday(time: x0, zone: x1)
.org .Lsimulated + {slot}
    cbz x1, 2f
    str xzr, [x1]
2:  cbz x0, 3f
    mov x1, x0
    mov x0, #0
    mov x6, x30
    bl .Lsimulated
    mov x30, x6
    mov x2, #1000
    udiv x5, x5, x2
    str x5, [x1, #8]
3:  mov x0, #0
    ret
// This vDSO has neither time nor getcpu. getrandom fails, so that libraries make the system call.
.org .Lsimulated + 4 * {slot}
    mov x0, #-{missing}
    ret
