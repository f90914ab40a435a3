/* Drivers that the sensor needs. Each file in boards/ has those of one board. */
#ifndef BOARD_H
#define BOARD_H

#include <stdint.h>

/* Starts the UART and the timer. Called before main. */
void board_init(void);
/* Sends a byte over the UART. */
void board_put(uint8_t byte);
/* Returns a received byte, or -1 if there is none. */
int board_get(void);
/* Reads the timer, which wraps at 2^32. */
uint32_t board_ticks(void);
extern const uint32_t board_ticks_per_ms;

#endif
