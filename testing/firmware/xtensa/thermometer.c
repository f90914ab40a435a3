/*
 * A weft_sensor whose flash, radio and measurements are in power_cuts.py.
 *
 * request:  command | argument | length (4 bytes each) | bytes
 * response: result | length (4 bytes each) | bytes
 */
#include <string.h>
#include <unistd.h>

#include "weft.h"

enum { PAGES = 6, PAGE_BYTES = 4096, PAINT = 0x5a, OWN_STACK_BYTES = 256 };

extern uint8_t static_end[], stack_top[];

static weft_sensor sensor;

static void send(uint32_t command, uint32_t argument, const void *bytes, size_t count) {
    const uint32_t head[] = {command, argument, count};
    write(STDOUT_FILENO, head, sizeof head);
    write(STDOUT_FILENO, bytes, count);
}

/* The pipe has a whole response at once. */
static int receive(void *bytes, size_t *count) {
    int32_t head[2];
    if (read(STDIN_FILENO, head, sizeof head) != sizeof head) _exit(1);
    if (read(STDIN_FILENO, bytes, head[1]) != head[1]) _exit(1);
    if (count) *count = head[1];
    return head[0];
}

static int ask(uint32_t command, uint32_t argument, void *answer) {
    send(command, argument, NULL, 0);
    return receive(answer, NULL);
}

static int read_flash(void *context, uint32_t offset, uint8_t *bytes, size_t count) {
    (void)context;
    return count == 16 ? ask('r', offset, bytes) : -1;
}

static int write_flash(void *context, uint32_t offset, const uint8_t *bytes, size_t count) {
    (void)context;
    send('w', offset, bytes, count);
    return receive(NULL, NULL);
}

static int erase_flash(void *context, uint32_t offset) {
    (void)context;
    return ask('e', offset, NULL);
}

static int draw_random(void *context, uint8_t *bytes, size_t count) {
    (void)context;
    return ask('x', count, bytes);
}

static uint64_t read_counter(void *context) {
    (void)context;
    return ask('c', 0, NULL);
}

static int send_request(void *context, weft_link_request *request) {
    (void)context;
    send('p', 0, request->path, strlen(request->path));
    receive(NULL, NULL);
    send('q', request->answer_room, request->body, request->body_bytes);
    int status = receive(request->answer, &request->answer_bytes);
    ask('d', 0, request->date);
    return status;
}

/* Reports the result of a call, and the stack so far. */
static void report(uint32_t command, int status) {
    const uint8_t *deepest = static_end;
    while (*deepest == PAINT) deepest++;
    const char *text = status == WEFT_OK ? "" : weft_error_text(status);
    send(command, stack_top - deepest, text, strlen(text));
    receive(NULL, NULL);
}

int main(void) {
    static const weft_board board = {
        .flash = {NULL, read_flash, write_flash, erase_flash, PAGES, PAGE_BYTES, 4},
        .link = {NULL, send_request, read_counter, "attic", 5},
        .random = draw_random,
    };
    uint8_t network[4];
    char text[16];
    /* Zeros would not do, because the signer erases its stack. */
    memset(static_end, PAINT, stack_top - static_end - OWN_STACK_BYTES);
    ask('n', 0, network);
    report('B', weft_sensor_start(&sensor, &board, network));
    send('a', 0, sensor.address, strlen(sensor.address));
    receive(NULL, NULL);
    for (;;) {
        int status;
        while (ask('m', 0, text)) report('R', weft_sensor_record(&sensor, "attic/temp", text));
        while ((status = weft_sensor_sync(&sensor)) > 0) ask('z', 200, NULL);
        report('S', status);
    }
}
