/* BBC micro:bit with an nRF51, a Cortex-M0: UART 0 and timer 0. */
#include "board.h"

#define REGISTER(address) (*(volatile uint32_t *)(address))
#define UART_START_RX REGISTER(0x40002000)
#define UART_START_TX REGISTER(0x40002008)
#define UART_RX_READY REGISTER(0x40002108)
#define UART_TX_READY REGISTER(0x4000211c)
#define UART_ENABLE REGISTER(0x40002500)
#define UART_RXD REGISTER(0x40002518)
#define UART_TXD REGISTER(0x4000251c)
#define TIMER_START REGISTER(0x40008000)
#define TIMER_CAPTURE REGISTER(0x40008040)
#define TIMER_BITMODE REGISTER(0x40008508)
#define TIMER_PRESCALER REGISTER(0x40008510)
#define TIMER_CAPTURED REGISTER(0x40008540)

enum { CLOCK_HZ = 16000000, PRESCALER = 1, UART_ENABLED = 4, BITS_32 = 3 };

const uint32_t board_ticks_per_ms = (CLOCK_HZ >> PRESCALER) / 1000;

void board_init(void) {
    UART_ENABLE = UART_ENABLED;
    UART_START_RX = 1;
    UART_START_TX = 1;
    TIMER_BITMODE = BITS_32;
    TIMER_PRESCALER = PRESCALER;
    TIMER_START = 1;
}

void board_put(uint8_t byte) {
    UART_TXD = byte;
    while (!UART_TX_READY) continue;
    UART_TX_READY = 0;
}

int board_get(void) {
    if (!UART_RX_READY) return -1;
    UART_RX_READY = 0;
    return (uint8_t)UART_RXD;
}

uint32_t board_ticks(void) {
    TIMER_CAPTURE = 1;
    return TIMER_CAPTURED;
}
