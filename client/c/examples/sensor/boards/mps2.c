/* Arm MPS2 with the image AN386, a Cortex-M4: UART 0 and timer 0 of the CMSDK. */
#include "board.h"

#define REGISTER(address) (*(volatile uint32_t *)(address))
#define CPACR REGISTER(0xe000ed88)
#define TIMER_CTRL REGISTER(0x40000000)
#define TIMER_VALUE REGISTER(0x40000004)
#define TIMER_RELOAD REGISTER(0x40000008)
#define UART_DATA REGISTER(0x40004000)
#define UART_STATE REGISTER(0x40004004)
#define UART_CTRL REGISTER(0x40004008)
#define UART_BAUDDIV REGISTER(0x40004010)

enum { CLOCK_HZ = 25000000, BAUD = 115200, FPU_ACCESS = 15 << 20, TX = 1, RX = 2 };

const uint32_t board_ticks_per_ms = CLOCK_HZ / 1000;

void board_init(void) {
    CPACR |= FPU_ACCESS;
    __asm__ volatile("dsb\n isb");
    UART_BAUDDIV = CLOCK_HZ / BAUD;
    UART_CTRL = TX | RX;
    (void)UART_DATA; /* discards an old byte; QEMU delivers input only after a read */
    TIMER_RELOAD = UINT32_MAX;
    TIMER_CTRL = 1;
}

void board_put(uint8_t byte) {
    while (UART_STATE & TX) continue;
    UART_DATA = byte;
}

int board_get(void) { return UART_STATE & RX ? (uint8_t)UART_DATA : -1; }

uint32_t board_ticks(void) { return ~TIMER_VALUE; }
