/* Firmware that uses the C library and the compiler's arithmetic beside the tiny client. */
#include <math.h>
#include <string.h>

#include "weft.h"

volatile float single;
volatile double wide;
volatile size_t count;
char from[64], to[64];

int main(void) {
    memcpy(to, from, count);
    wide = sqrtf(single) / wide;
    return weft_journal_next_message(NULL, NULL, 0, NULL);
}
