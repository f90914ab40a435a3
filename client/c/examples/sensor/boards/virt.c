/* QEMU's board virt with an RV32IMC core: a 16550 UART and the machine timer. */
#include "board.h"

#define UART_DATA (*(volatile uint8_t *)0x10000000)
#define UART_STATUS (*(volatile uint8_t *)0x10000005)
#define MTIME (*(volatile uint32_t *)0x0200bff8)

enum { CLOCK_HZ = 10000000, RX_READY = 1, TX_EMPTY = 32 };

const uint32_t board_ticks_per_ms = CLOCK_HZ / 1000;

/* UART and timer run from the reset on. */
void board_init(void) {}

void board_put(uint8_t byte) {
    while (!(UART_STATUS & TX_EMPTY)) continue;
    UART_DATA = byte;
}

int board_get(void) { return UART_STATUS & RX_READY ? UART_DATA : -1; }

uint32_t board_ticks(void) { return MTIME; }
