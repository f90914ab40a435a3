/* QEMU's Xtensa machine sim: start, the files of the emulator, and arithmetic of a chip's ROM. */
#include "board.h"

#include <unistd.h>

enum { SIM_EXIT = 1, SIM_READ = 3, SIM_WRITE = 4 };

__asm__(".text\n .literal_position\n .align 4\n .global reset\n"
        "reset: movi a1, stack_top\n call0 main\n call0 _exit");

static int board_call(int number, int first, int second, int third) {
    register int a2 __asm__("a2") = number;
    register int a3 __asm__("a3") = first;
    register int a4 __asm__("a4") = second;
    register int a5 __asm__("a5") = third;
    __asm__ volatile("simcall" : "+r"(a2), "+r"(a3) : "r"(a4), "r"(a5) : "memory");
    return a2;
}

void _exit(int code) {
    for (;;) board_call(SIM_EXIT, code, 0, 0);
}

ssize_t read(int file, void *bytes, size_t count) {
    return board_call(SIM_READ, file, (int)bytes, (int)count);
}

ssize_t write(int file, const void *bytes, size_t count) {
    return board_call(SIM_WRITE, file, (int)bytes, (int)count);
}

void board_put(uint8_t byte) { board_call(SIM_WRITE, STDOUT_FILENO, (int)&byte, 1); }

int board_get(void) {
    static uint8_t byte;
    if (board_call(SIM_READ, STDIN_FILENO, (int)&byte, 1) != 1) _exit(1);
    return byte;
}

/* The clock of the core dc233c. */
const uint32_t board_ticks_per_ms = 10000;

uint32_t board_ticks(void) {
    uint32_t ticks;
    __asm__ volatile("rsr.ccount %0" : "=r"(ticks));
    return ticks;
}

/* The libgcc of this compiler leaves the functions below to the ROM. */
uint64_t __muldi3(uint64_t a, uint64_t b) {
    uint64_t product = 0;
    for (; b != 0; b >>= 1, a += a)
        if (b & 1) product += a;
    return product;
}

uint64_t __udivdi3(uint64_t a, uint64_t b) {
    uint64_t quotient = 0;
    for (int bit = 63; bit >= 0; bit--) {
        if (a >> bit < b) continue;
        a -= b << bit;
        quotient |= UINT64_C(1) << bit;
    }
    return quotient;
}

uint64_t __umoddi3(uint64_t a, uint64_t b) { return a - __udivdi3(a, b) * b; }

uint64_t __umulsidi3(uint32_t a, uint32_t b) { return __muldi3(a, b); }

uint32_t __udivsi3(uint32_t a, uint32_t b) { return (uint32_t)__udivdi3(a, b); }

uint32_t __umodsi3(uint32_t a, uint32_t b) { return a - __udivsi3(a, b) * b; }

int32_t __divsi3(int32_t a, int32_t b) {
    uint32_t quotient = (uint32_t)__udivdi3(__builtin_llabs(a), __builtin_llabs(b));
    return (int32_t)((a < 0) == (b < 0) ? quotient : -quotient);
}
