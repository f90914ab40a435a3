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

/* Login of a device, and the last response. */
struct modem {
    struct text device, token;
    uint64_t date_ms;  /* the gateway's time, in whole seconds; 0 without the header Date */
    size_t body_bytes; /* a longer body is cut */
    char body[1024];
};

/* These requests return 0 if a whole response has arrived in time, whatever its status. */
int modem_get_health(struct modem *modem);
int modem_post(struct modem *modem, const uint8_t *message, size_t bytes);
int modem_get_receipt(struct modem *modem, uint64_t number);

/* Writes the decimal digits of a number, at most 10, and returns their count. */
size_t format_number(uint32_t number, char *out);

#endif
