#include "modem.h"

#include "board.h"

/* Longest wait for a byte, the silence after a response, and the examined part of a line. */
enum { WAIT_MS = 5000, SILENCE_MS = 200, LINE_BYTES = 48 };

size_t format_number(uint32_t number, char *out) {
    size_t count = number < 10 ? 0 : format_number(number / 10, out);
    out[count] = (char)('0' + number % 10);
    return count + 1;
}

static void put_bytes(const void *bytes, size_t count) {
    for (size_t i = 0; i < count; i++) board_put(((const uint8_t *)bytes)[i]);
}

void modem_put(const char *string) {
    while (*string) board_put((uint8_t)*string++);
}

/* Returns the next byte of a response, or -1 if none arrives in time. */
static int get_byte(void) {
    uint32_t start = board_ticks();
    int byte = -1;
    while (byte < 0 && board_ticks() - start < WAIT_MS * board_ticks_per_ms) byte = board_get();
    return byte;
}

/* Reads the start of a line as a string. Returns 0 on success. */
static int get_line(char line[LINE_BYTES]) {
    size_t length = 0;
    int byte;
    while ((byte = get_byte()) >= 0 && byte != '\n')
        if (byte != '\r' && length < LINE_BYTES - 1) line[length++] = (char)byte;
    line[length] = 0;
    return byte < 0;
}

/* Returns the rest of a line that begins with the prefix in any case, or NULL. */
static const char *after(const char *prefix, const char *line) {
    for (; *prefix; prefix++, line++)
        if (*prefix != (*line >= 'A' && *line <= 'Z' ? *line + 'a' - 'A' : *line)) return NULL;
    return line;
}

static uint32_t parse_number(const char *digits) {
    uint32_t number = 0;
    while (*digits >= '0' && *digits <= '9') number = 10 * number + (uint32_t)(*digits++ - '0');
    return number;
}

static int get_response(struct modem *modem) {
    char line[LINE_BYTES];
    const char *value;
    uint32_t content_bytes = 0;
    modem->body_bytes = modem->whole_bytes = 0;
    modem->date[0] = 0;
    if (get_line(line) || !(value = after("http/1.1 ", line))) return 1;
    modem->status = parse_number(value);
    do {
        if (get_line(line)) return 1;
        if ((value = after("content-length: ", line))) content_bytes = parse_number(value);
        if ((value = after("date: ", line)))
            __builtin_memcpy(modem->date, value, sizeof modem->date);
        if ((value = after("weft-cursor: ", line)))
            __builtin_memcpy(modem->cursor, value, sizeof modem->cursor - 1);
        if ((value = after("content-range: ", line))) {
            while (*value && *value++ != '/') continue;
            modem->whole_bytes = parse_number(value);
        }
    } while (line[0]);
    while (content_bytes--) {
        int byte = get_byte();
        if (byte < 0) return 1;
        if (modem->body_bytes < sizeof modem->body) modem->body[modem->body_bytes++] = (char)byte;
    }
    return 0;
}

void modem_put_hex(const uint8_t *bytes, size_t count) {
    for (size_t i = 0; i < 2 * count; i++)
        board_put((uint8_t)"0123456789abcdef"[bytes[i / 2] >> (i % 2 ? 0 : 4) & 15]);
}

void modem_put_number(uint64_t number) {
    if (number >= 10) modem_put_number(number / 10);
    board_put((uint8_t)('0' + number % 10));
}

/* Otherwise each further request would get the response to the one before. */
static void skip_late_response(void) {
    for (uint32_t heard = board_ticks(); board_ticks() - heard < SILENCE_MS * board_ticks_per_ms;)
        if (board_get() >= 0) heard = board_ticks();
}

void modem_begin(const struct modem *modem, const char *start) {
    if (board_get() >= 0) skip_late_response();
    modem_put(start);
    if (modem) put_bytes(modem->device.start, modem->device.length);
}

void modem_put_login(const struct modem *modem) {
    modem_put(" HTTP/1.1\r\nHost: gateway\r\nAuthorization: Bearer ");
    put_bytes(modem->token.start, modem->token.length);
}

int modem_end(struct modem *modem, const void *body, size_t bytes) {
    char digits[10];
    modem_put("\r\nContent-Length: ");
    put_bytes(digits, format_number(bytes, digits));
    modem_put("\r\n\r\n");
    put_bytes(body, bytes);
    return get_response(modem);
}

int modem_request(void *context, weft_link_request *request) {
    struct modem *modem = context;
    modem_begin(NULL, request->method);
    modem_put(" ");
    modem_put(request->path);
    modem_put_login(modem);
    modem_put("\r\nContent-Type: application/vnd.weft.body");
    if (modem_end(modem, request->body, request->body_bytes)) return 0;
    size_t room = request->answer_room;
    request->answer_bytes = modem->body_bytes < room ? modem->body_bytes : room;
    __builtin_memcpy(request->answer, modem->body, request->answer_bytes);
    __builtin_memcpy(request->date, modem->date, sizeof modem->date);
    return (int)modem->status;
}

int modem_post(struct modem *modem, const uint8_t *message, size_t bytes) {
    modem_begin(modem, "POST /up/");
    modem_put("/sealed");
    modem_put_login(modem);
    modem_put("\r\nContent-Type: application/vnd.weft.body");
    return modem_end(modem, message, bytes);
}

int modem_get_receipt(struct modem *modem, uint64_t number) {
    modem_begin(modem, "GET /receipts/");
    board_put('/');
    for (int i = 0; i < 8; i++, number <<= 8) modem_put_hex(&(uint8_t){number >> 56}, 1);
    modem_put_login(modem);
    return modem_end(modem, NULL, 0);
}
