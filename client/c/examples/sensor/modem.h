/* HTTP over the UART, to a modem in transparent mode that holds a TCP connection to the gateway. */
#ifndef MODEM_H
#define MODEM_H

#include <stddef.h>
#include <stdint.h>

/* Text that is not terminated. */
struct text {
    const char *start;
    size_t length;
};

/* Posts a sealed body. Returns the HTTP status, or 0 if no whole response arrives in time. */
int modem_post(struct text device, struct text token, const uint8_t *body, size_t bytes);
/* Writes the decimal digits of a number, at most 10, and returns their count. */
size_t format_number(uint32_t number, char *out);

#endif
