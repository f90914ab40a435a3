/*
 * A sensor without an operating system: registers, then seals and posts one temperature per second.
 *
 * The emulated boards have no thermometer, and keep no flash between runs. So the temperature is a
 * ramp, the two records are in RAM, and each run needs a new seed. A product replaces measure,
 * flash_read and flash_write.
 */
#include "board.h"
#include "modem.h"
#include "weft_client.h"

#define STREAM "sensor/temp"
enum { PERIOD_MS = 1000, DEVICE_BYTES = 256 };

/* The page of flash that the factory writes. */
extern const struct {
    uint8_t seed[WEFT_SEED_BYTES];
    /* The network as 8 hexadecimal digits, the device's name and its token, between spaces. */
    char line[256];
} settings;

static uint8_t records[2][WEFT_RECORD_BYTES];

static int flash_read(void *context, int slot, uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context;
    __builtin_memcpy(record, records[slot], WEFT_RECORD_BYTES);
    return 0;
}

static int flash_write(void *context, int slot, const uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context;
    __builtin_memcpy(records[slot], record, WEFT_RECORD_BYTES);
    return 0;
}

/* Writes the temperature as text, from 20.0 to 29.9, and returns its length. */
static size_t measure(char out[12]) {
    static uint32_t count;
    uint32_t tenths = 200 + count++ % 100;
    size_t length = format_number(tenths / 10, out);
    out[length++] = '.';
    return length + format_number(tenths % 10, out + length);
}

static void wait_one_period(void) {
    uint32_t start = board_ticks();
    while (board_ticks() - start < PERIOD_MS * board_ticks_per_ms) continue;
}

/* Returns the word of the settings with this index. A missing word is empty. */
static struct text setting(int index) {
    struct text word = {settings.line, 0};
    for (size_t i = 0; i < sizeof settings.line; i++) {
        char next = settings.line[i];
        if (next > ' ' && next <= '~') word.length++;
        else if (index-- > 0) word = (struct text){settings.line + i + 1, 0};
        else return word;
    }
    return (struct text){settings.line, 0};
}

/* Returns 0 on success. */
static int parse_network(struct text digits, uint8_t network[4]) {
    if (digits.length != 8) return 1;
    for (size_t i = 0; i < digits.length; i++) {
        char digit = digits.start[i];
        int is_letter = digit >= 'a' && digit <= 'f';
        if (!is_letter && (digit < '0' || digit > '9')) return 1;
        network[i / 2] = (uint8_t)(network[i / 2] << 4 | (digit - (is_letter ? 'a' - 10 : '0')));
    }
    return 0;
}

/* Sends the same bytes until the gateway accepts them, because their sequence is used. */
static void deliver(const uint8_t *body, size_t bytes) {
    while (modem_post(setting(1), setting(2), body, bytes) / 100 != 2) wait_one_period();
}

int main(void) {
    static uint64_t key_memory[WEFT_KEY_BYTES / 8], device_memory[DEVICE_BYTES / 8];
    static uint8_t out[WEFT_REGISTRATION_BYTES];
    weft_key *key = (weft_key *)key_memory;
    weft_device *device = (weft_device *)device_memory;
    weft_signer signer = {key, weft_key_public_key, weft_key_sign};
    weft_platform platform = {NULL, flash_read, flash_write, NULL, NULL};
    weft_sealed sealed;
    uint8_t network[4] = {0};

    int error = parse_network(setting(0), network) ||
                weft_key_init(key, sizeof key_memory, settings.seed) ||
                weft_device_init(device, sizeof device_memory, network, &signer, &platform) ||
                weft_device_register(device, out, sizeof out, &sealed);
    while (!error) {
        char text[12];
        deliver(out, sealed.bytes);
        wait_one_period();
        error = weft_device_seal(device, STREAM, sizeof STREAM - 1, WEFT_TEXT, text, measure(text),
                                 out, sizeof out, &sealed);
    }
    weft_key_wipe(key);
    return error;
}
