/* HTTP over the UART, to a modem in transparent mode that holds a TCP connection to the gateway. */
#ifndef MODEM_H
#define MODEM_H

#include "weft_journal.h"

/* A wait of the gateway that ends before the modem gives up. */
enum { MODEM_WAIT_SECONDS = 3 };

/* Text that is not terminated. */
struct text {
    const char *start;
    size_t length;
};

/* Login of a device, and the last response. */
struct modem {
    struct text device, token;
    uint32_t status;
    char date[WEFT_DATE_BYTES];
    char cursor[33];    /* the last header Weft-Cursor, as a string */
    size_t whole_bytes; /* the whole length in the header Content-Range, or 0 */
    size_t body_bytes;  /* a longer body is cut */
    char body[1024];
};

/* The request of a weft_link, whose context is a modem. */
int modem_request(void *modem, weft_link_request *request);

/* These requests return 0 if a whole response has arrived in time, whatever its status. */
int modem_post(struct modem *modem, const uint8_t *message, size_t bytes);
int modem_get_receipt(struct modem *modem, uint64_t number);

/*
 * Other requests have these steps: begin, the rest of the path, login, further headers, and end.
 * modem_begin appends the name of the device unless modem is NULL. A header begins with its "\r\n".
 */
void modem_begin(const struct modem *modem, const char *start);
void modem_put(const char *string);
void modem_put_hex(const uint8_t *bytes, size_t count);
void modem_put_number(uint64_t number);
void modem_put_login(const struct modem *modem);
int modem_end(struct modem *modem, const void *body, size_t bytes);

/* Writes the decimal digits of a number, at most 10, and returns their count. */
size_t format_number(uint32_t number, char *out);

#endif
