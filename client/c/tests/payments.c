/* Arguments and results of payments, reports and pairing in C. testing/firmware has a network. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "../examples/sensor/ram_flash.h"
#include "weft_pairing.h"
#include "weft_payment.h"

/* Offsets in a body under the first key. */
enum { EXPIRES = 54, KIND = 94, CONTENT = 99 };

static const uint8_t network[4] = {1, 2, 3, 4};
static uint8_t seed[WEFT_SEED_BYTES] = {7}, out[WEFT_REGISTRATION_BYTES];
static const weft_signer signer = {seed, weft_seed_public_key, weft_seed_sign};
static uint64_t journal_memory[64], memory[64];
static weft_journal *const journal = (weft_journal *)journal_memory;
static weft_sealed sealed;
static uint8_t address[32];

/* Passes a final receipt of the last sealed body. */
static int answer(const weft_payment_order *order, const char *outcome) {
    char json[160];
    int length = sprintf(json, "{\"state\":\"final\",\"outcome\":\"%s\",\"body\":\"", outcome);
    for (int i = 0; i < 32; i++) length += sprintf(json + length, "%02x", sealed.body[i]);
    length += sprintf(json + length, "\"}");
    return order ? weft_payment_handle_answer(journal, order, json, (size_t)length, NULL)
                 : weft_journal_handle_answer(journal, json, (size_t)length, NULL);
}

static int seal(const weft_payment_order *order) {
    return weft_payment_seal(journal, order, out, WEFT_PAYMENT_SEALED_BYTES, &sealed);
}

static void check_order(void) {
    weft_payment_order order = {.number = 5, .amount = 9, .expires_ms = 77};
    uint64_t last = 0;
    assert(weft_journal_init(journal, sizeof journal_memory, &ram_flash) == WEFT_OK);
    assert(seal(&order) == WEFT_NULL && weft_journal_address(journal, address) == WEFT_NULL);
    assert(weft_journal_set_sender(journal, network, &signer, NULL) == WEFT_OK);
    assert(weft_journal_address(journal, address) == WEFT_OK);
    assert(seal(&order) == WEFT_PAYMENT_UNREGISTERED);
    assert(weft_journal_next_message(journal, out, sizeof out, &sealed) == WEFT_OK);
    assert(answer(NULL, "applied") == WEFT_OK);

    assert(seal(&order) == WEFT_OK && out[EXPIRES] == 77 && !memcmp(out + 5, address, 32));
    assert(answer(&order, "applied") == WEFT_OK);
    assert(answer(&order, "insufficient") == WEFT_PAYMENT_INSUFFICIENT);
    assert(answer(&order, "dust") == WEFT_PAYMENT_RECEIVER);
    assert(answer(&order, "expired") == WEFT_PAYMENT_EXPIRED);
    assert(answer(&order, "pruned") == WEFT_PAYMENT_UNKNOWN);
    assert(answer(&order, "bad_key") == WEFT_JOURNAL_BAD_KEY);
    assert(weft_payment_status(journal, &last, NULL) == WEFT_OK && last == 5);
    order.number = 4;
    assert(seal(&order) == WEFT_PAYMENT_NUMBER);
    order.reference_bytes = WEFT_PAYMENT_REFERENCE_BYTES_MAX + 1;
    assert(seal(&order) == WEFT_NULL);
    order.reference = memory;
    assert(seal(&order) == WEFT_PAYMENT_ORDER);
}

static int read_record(void *context, int slot, uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context, (void)slot;
    memset(record, 0xff, WEFT_RECORD_BYTES);
    return 0;
}

static int write_record(void *context, int slot, const uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context, (void)slot, (void)record;
    return 0;
}

static int report(uint32_t fuel) {
    return weft_device_report((weft_device *)memory, address, fuel, "t", 1, WEFT_TEXT, "4", 1, out,
                              WEFT_SEALED_BYTES(1, 1) + WEFT_REPORT_BYTES, &sealed);
}

static void check_report(void) {
    weft_platform platform = {NULL, read_record, write_record, NULL, NULL};
    weft_device *device = (weft_device *)memory;
    assert(weft_device_init(device, sizeof memory, network, &signer, &platform) == WEFT_OK);
    assert(report(0) == WEFT_OK && out[KIND] == 27 && !memcmp(out + CONTENT, address, 32));
    assert(out[CONTENT + 32] + 256 * out[CONTENT + 33] == 43400);
    assert(report(200) == WEFT_OK && out[CONTENT + 32] + 256 * out[CONTENT + 33] == 200);
    assert(report(1000001) == WEFT_READING);
}

static size_t pair(int topic, size_t request_bytes, int expected) {
    static const uint8_t request[72];
    size_t written = 0;
    assert(weft_pairing_handle_request((weft_pairing *)memory, topic, request, request_bytes, 1,
                                       out, sizeof out, &written) == expected);
    return written;
}

static void check_pairing(void) {
    weft_pairing *pairing = (weft_pairing *)memory;
    assert(weft_pairing_init(pairing, 8, &signer, NULL, NULL, 0) == WEFT_MEMORY);
    assert(weft_pairing_init(pairing, sizeof memory, &signer, NULL, NULL, 3) == WEFT_NULL);
    assert(weft_pairing_init(pairing, sizeof memory, &signer, seed, network, 4) == WEFT_OK);
    assert(pair(WEFT_PAIRING_CLAIM, 72, WEFT_OK) == 1);
    assert(weft_pairing_start(pairing, 0) == WEFT_OK);
    pair(WEFT_PAIRING_PRESENCE, 72, WEFT_PAIRING_REQUEST);
    pair(2, 72, WEFT_PAIRING_REQUEST);
    assert(pair(WEFT_PAIRING_CLAIM, 72, WEFT_OK) == WEFT_PAIRING_ANSWER_BYTES + 4);
    assert(!memcmp(out + 1, seed, 32) && !memcmp(out + WEFT_PAIRING_ANSWER_BYTES, network, 4));
}

static void check_address(void) {
    char text[WEFT_ADDRESS_TEXT_BYTES];
    assert(weft_address_format(seed, 0, text, sizeof text - 1) == WEFT_ROOM);
    assert(weft_address_format(NULL, 0, text, sizeof text) == WEFT_NULL);
    for (int is_test = 0; is_test < 2; is_test++) {
        assert(weft_address_format(seed, is_test, text, sizeof text) == WEFT_OK);
        assert(!strncmp(text + is_test, "weft1", 5) && memchr(text, 0, sizeof text));
        assert(weft_address_parse(text, strlen(text), out) == WEFT_OK && !memcmp(out, seed, 32));
    }
}

int main(void) {
    check_address();
    check_order();
    check_report();
    check_pairing();
    return 0;
}
