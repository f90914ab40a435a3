/* A counter of ms, from the timer of the board. */
#ifndef COUNTER_H
#define COUNTER_H

#include <stdint.h>

/* Returns the ms since the start, plus 1. Must be called before the timer has wrapped once. */
uint64_t counter_ms(void);
/* The same, as the counter of a weft_link. */
uint64_t link_counter_ms(void *context);
/* Waits. A product sleeps instead. */
void wait_ms(uint32_t duration_ms);

#endif
