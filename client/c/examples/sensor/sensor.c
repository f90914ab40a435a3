/*
 * A sensor without an operating system: records temperatures in its journal, and sends them to a
 * gateway. A reading stays in the journal until the ledger has applied it. The sensor measures once
 * per second, except while it waits for a response.
 *
 * The emulated boards have no thermometer and no clock. So the temperature is a ramp, and the time
 * comes from the gateway. A product replaces measure and ram_flash.c, and sends less often.
 */
#include "board.h"
#include "modem.h"
#include "ram_flash.h"

#define STREAM "sensor/temp"
enum { PERIOD_MS = 1000, POLL_MS = 200, POLLS_MAX = 50, JOURNAL_BYTES = 320 };

/* The page of flash that the factory writes. */
extern const struct {
    uint8_t seed[WEFT_SEED_BYTES];
    /* The network as 8 hexadecimal digits, the device's name and its token, between spaces. */
    char line[256];
} settings;

static uint64_t journal_memory[JOURNAL_BYTES / 8];
static weft_journal *const journal = (weft_journal *)journal_memory;
static struct modem modem;
/* The time at which the counter started, in ms since 1970; 0 until the gateway has answered. */
static uint64_t start_ms;

/* Returns the ms since the start, plus 1. Must be called before the timer has wrapped once. */
static uint64_t counter_ms(void) {
    static uint64_t counted_ms;
    static uint32_t counted_ticks;
    uint32_t passed_ms = (board_ticks() - counted_ticks) / board_ticks_per_ms;
    counted_ticks += passed_ms * board_ticks_per_ms;
    counted_ms += passed_ms;
    return counted_ms + 1; /* the journal takes 0 for a reading without a time */
}

/* Writes the temperature as text, from 20.0 to 29.9, and returns its length. */
static size_t measure(char out[12]) {
    static uint32_t count;
    uint32_t tenths = 200 + count++ % 100;
    size_t length = format_number(tenths / 10, out);
    out[length++] = '.';
    return length + format_number(tenths % 10, out + length);
}

/* Waits, and records each reading that is due. A full journal refuses it, and keeps older ones. */
static void record_for(uint32_t duration_ms) {
    static uint64_t due_ms;
    for (uint64_t now_ms = counter_ms(), end_ms = now_ms + duration_ms; now_ms < end_ms;) {
        if (now_ms >= due_ms) {
            char text[12];
            due_ms = now_ms + PERIOD_MS;
            weft_journal_record(journal, STREAM, sizeof STREAM - 1, WEFT_TEXT, text, measure(text),
                                start_ms + now_ms);
        }
        now_ms = counter_ms();
    }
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

/* Asks the gateway for the time, and dates the readings so far. Returns 0 on success. */
static int learn_time(void) {
    if (modem_get_health(&modem) || modem.date_ms == 0) return 1;
    uint64_t now_ms = counter_ms();
    int result = weft_journal_set_time(journal, now_ms, modem.date_ms);
    /* Only a delivery frees datings. The undated readings then get the time of that delivery. */
    if (result != WEFT_OK && result != WEFT_JOURNAL_FULL) return 1;
    start_ms = modem.date_ms - now_ms;
    return 0;
}

/* Sends the next message and follows its receipt. Returns 0 if the ledger has applied it. */
static int send_message(void) {
    static uint8_t message[WEFT_JOURNAL_BUFFER_BYTES(96, 4)];
    weft_sealed sealed;
    if (weft_journal_next_message(journal, message, sizeof message, &sealed)) return 1;
    if (modem_post(&modem, message, sealed.bytes)) return 1;
    for (int polls = 0;; polls++) {
        /* The response with the status 409 is a receipt too, so each one goes to the journal. */
        uint64_t number;
        int result = weft_journal_handle_answer(journal, modem.body, modem.body_bytes, &number);
        if (result != WEFT_JOURNAL_PENDING || polls == POLLS_MAX) return result;
        record_for(POLL_MS);
        if (modem_get_receipt(&modem, number)) return 1;
    }
}

int main(void) {
    static uint64_t key_memory[WEFT_KEY_BYTES / 8];
    weft_key *key = (weft_key *)key_memory;
    weft_signer signer = {key, weft_key_public_key, weft_key_sign};
    uint8_t network[4] = {0};
    modem.device = setting(1);
    modem.token = setting(2);

    int error = parse_network(setting(0), network) ||
                weft_journal_init(journal, sizeof journal_memory, &ram_flash) ||
                weft_key_init(key, sizeof key_memory, settings.seed) ||
                weft_journal_set_sender(journal, network, &signer, NULL);
    while (!error) {
        record_for(PERIOD_MS);
        if (start_ms == 0 && learn_time()) continue;
        /* After a refusal or a lost answer, the journal has the right message for the next turn. */
        while (send_message() == 0) record_for(POLL_MS);
    }
    weft_key_wipe(key);
    return error;
}
