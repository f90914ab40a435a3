#include "counter.h"

#include "board.h"

uint64_t counter_ms(void) {
    static uint64_t counted_ms;
    static uint32_t counted_ticks;
    uint32_t passed_ms = (board_ticks() - counted_ticks) / board_ticks_per_ms;
    counted_ticks += passed_ms * board_ticks_per_ms;
    counted_ms += passed_ms;
    return counted_ms + 1; /* the journal takes 0 for a reading without a time */
}

uint64_t link_counter_ms(void *context) {
    (void)context;
    return counter_ms();
}

void wait_ms(uint32_t duration_ms) {
    for (uint64_t end_ms = counter_ms() + duration_ms; counter_ms() < end_ms;) continue;
}
