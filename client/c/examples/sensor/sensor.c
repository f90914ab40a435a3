/* A sensor without an operating system or a clock. The other files are the drivers of its board. */
#include "counter.h"
#include "ram_flash.h"
#include "settings.h"
#include "thermometer.h"

static uint64_t journal_memory[WEFT_JOURNAL_BYTES / 8], key[WEFT_KEY_BYTES / 8];
static uint8_t buffer[WEFT_JOURNAL_BUFFER_BYTES(96, TEMPERATURE_BYTES)], agreement[32];
static struct identity self;

int main(void) {
    weft_journal *journal = (weft_journal *)journal_memory;
    weft_signer signer = {key, weft_key_public_key, weft_key_sign};
    weft_link link = {&self.modem, modem_request, link_counter_ms, self.device, MODEM_WAIT_SECONDS};
    /* With the id of an agreement as the fourth word of the settings, each reading is a report. */
    int reports = setting(3).length > 0;
    if (read_identity(&self) || (reports && parse_hex(setting(3), agreement, sizeof agreement)) ||
        weft_key_init((weft_key *)key, sizeof key, settings.seed) ||
        weft_journal_init(journal, sizeof journal_memory, &ram_flash) ||
        weft_journal_set_sender(journal, self.network, &signer, NULL))
        return 1;

    for (;;) {
        char text[TEMPERATURE_BYTES];
        size_t bytes = measure(text);
        /* A full journal refuses the reading, and keeps the older ones. */
        if (reports)
            weft_journal_report(journal, agreement, self.stream, self.stream_bytes, WEFT_TEXT, text,
                                bytes, counter_ms());
        else
            weft_journal_record(journal, self.stream, self.stream_bytes, WEFT_TEXT, text, bytes,
                                counter_ms());
        /* After an error, the readings stay in flash for the next turn. */
        while (weft_journal_sync(journal, &link, buffer, sizeof buffer) > 0) wait_ms(200);
        wait_ms(1000);
    }
}
