#include "modem.h"

#include "board.h"

/* Longest wait for a response, and the part of a line that is examined. */
enum { RESPONSE_MS = 5000, LINE_BYTES = 32 };

size_t format_number(uint32_t number, char *out) {
    size_t count = number < 10 ? 0 : format_number(number / 10, out);
    out[count] = (char)('0' + number % 10);
    return count + 1;
}

static void put_bytes(const void *bytes, size_t count) {
    for (size_t i = 0; i < count; i++) board_put(((const uint8_t *)bytes)[i]);
}

static void put_string(const char *string) {
    while (*string) board_put((uint8_t)*string++);
}

/* Returns the next byte of the response to a request that was sent at this tick, or -1. */
static int get_byte(uint32_t sent) {
    int byte = -1;
    while (byte < 0 && board_ticks() - sent < RESPONSE_MS * board_ticks_per_ms) byte = board_get();
    return byte;
}

/* Reads the start of a line as a string in lower case. Returns 0 on success. */
static int get_line(uint32_t sent, char line[LINE_BYTES]) {
    size_t length = 0;
    int byte;
    while ((byte = get_byte(sent)) >= 0 && byte != '\n') {
        if (byte >= 'A' && byte <= 'Z') byte += 'a' - 'A';
        if (byte != '\r' && length < LINE_BYTES - 1) line[length++] = (char)byte;
    }
    line[length] = 0;
    return byte < 0;
}

/* Returns the number that follows the prefix, or 0 if the line has another start. */
static uint32_t number_after(const char *prefix, const char *line) {
    uint32_t number = 0;
    while (*prefix)
        if (*prefix++ != *line++) return 0;
    while (*line >= '0' && *line <= '9') number = 10 * number + (uint32_t)(*line++ - '0');
    return number;
}

static int get_response(uint32_t sent) {
    char line[LINE_BYTES];
    uint32_t content_bytes = 0;
    if (get_line(sent, line)) return 0;
    int status = (int)number_after("http/1.1 ", line);
    do {
        if (get_line(sent, line)) return 0;
        content_bytes += number_after("content-length: ", line);
    } while (line[0]);
    while (content_bytes--)
        if (get_byte(sent) < 0) return 0;
    return status;
}

int modem_post(struct text device, struct text token, const uint8_t *body, size_t bytes) {
    char digits[10];
    while (board_get() >= 0) continue; /* a late response to an earlier request */
    put_string("POST /up/");
    put_bytes(device.start, device.length);
    put_string("/sealed HTTP/1.1\r\nHost: gateway\r\nAuthorization: Bearer ");
    put_bytes(token.start, token.length);
    put_string("\r\nContent-Type: application/vnd.weft.body\r\nContent-Length: ");
    put_bytes(digits, format_number(bytes, digits));
    put_string("\r\n\r\n");
    put_bytes(body, bytes);
    return get_response(board_ticks());
}
