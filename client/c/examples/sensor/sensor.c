/*
 * A sensor without an operating system: records temperatures in its journal, and sends them to a
 * gateway. A reading stays in the journal until the ledger has applied it. The sensor measures once
 * per second, except while it waits for a response.
 *
 * If the settings have the id of an agreement as their fourth word, each reading is a report to it.
 *
 * The emulated boards have no thermometer and no clock. So the temperature is a ramp, and the time
 * comes from the gateway. A product replaces measure and ram_flash.c, and sends less often.
 */
#include "counter.h"
#include "modem.h"
#include "ram_flash.h"
#include "settings.h"

#define STREAM "sensor/temp"
enum { PERIOD_MS = 1000, POLL_MS = 200, POLLS_MAX = 50, JOURNAL_BYTES = 320 };

static uint64_t journal_memory[JOURNAL_BYTES / 8];
static weft_journal *const journal = (weft_journal *)journal_memory;
static struct modem modem;
static uint8_t agreement[32];
static int has_agreement;
/* The time at which the counter started, in ms since 1970; 0 until the gateway has answered. */
static uint64_t start_ms;

/* Writes the temperature as text, from 20.0 to 29.9, and returns its length. */
static size_t measure(char out[12]) {
    static uint32_t count;
    uint32_t tenths = 200 + count++ % 100;
    size_t length = format_number(tenths / 10, out);
    out[length++] = '.';
    return length + format_number(tenths % 10, out + length);
}

static void record(uint64_t time_ms) {
    char text[12];
    size_t length = measure(text);
    if (has_agreement)
        weft_journal_report(journal, agreement, STREAM, sizeof STREAM - 1, WEFT_TEXT, text, length,
                            time_ms);
    else
        weft_journal_record(journal, STREAM, sizeof STREAM - 1, WEFT_TEXT, text, length, time_ms);
}

/* Waits, and records each reading that is due. A full journal refuses it, and keeps older ones. */
static void record_for(uint32_t duration_ms) {
    static uint64_t due_ms;
    for (uint64_t now_ms = counter_ms(), end_ms = now_ms + duration_ms; now_ms < end_ms;) {
        if (now_ms >= due_ms) {
            due_ms = now_ms + PERIOD_MS;
            record(start_ms + now_ms);
        }
        now_ms = counter_ms();
    }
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
    has_agreement = setting(3).length > 0;

    int error = parse_hex(setting(0), network, sizeof network) ||
                (has_agreement && parse_hex(setting(3), agreement, sizeof agreement)) ||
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
