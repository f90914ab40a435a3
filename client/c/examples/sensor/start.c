/* Start of the firmware: prepares the memory and the board, and calls main. */
#include "board.h"

/* Symbols of firmware.ld. */
extern uint32_t data_image[], data_start[], data_end[], bss_end[], stack_top[];

int main(void);
void reset(void);

static void halt(void) {
    for (;;) continue;
}

void reset(void) {
    const uint32_t *image = data_image;
    for (uint32_t *word = data_start; word < bss_end; word++)
        *word = (uintptr_t)word < (uintptr_t)data_end ? *image++ : 0;
    board_init();
    main();
    halt();
}

#if defined(__riscv)
__asm__(".pushsection .vectors, \"ax\"\n la sp, stack_top\n tail reset\n .popsection");
#else
__attribute__((section(".vectors"), used)) static const struct {
    uint32_t *stack;
    void (*reset)(void), (*nmi)(void), (*hard_fault)(void);
} vectors = {stack_top, reset, halt, halt};
#endif
