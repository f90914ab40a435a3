/*
 * Seals a reading, posts it to a gateway over plain HTTP, and follows its delivery receipt.
 *
 *   post HOST PORT DEVICE TOKEN NETWORK SEED_FILE FLASH_FILE STREAM READING [ADDRESS]
 *
 * NETWORK is 8 hexadecimal digits. SEED_FILE contains 32 secret bytes and is created if missing.
 * FLASH_FILE simulates the flash of a microcontroller. ADDRESS is that of a device whose key was
 * replaced by the one in SEED_FILE.
 *
 * The exit code is 0 if the ledger has applied the reading, and 3 if the gateway has accepted it
 * and knows no outcome yet.
 */
#define _POSIX_C_SOURCE 200809L
#include <stdlib.h>

#include "file_platform.h"
#include "http_link.h"

enum { TRIES_MAX = 3, FAILED = 1, USAGE = 2, OPEN = 3 };

static int has(const char *answer, const char *text) {
    return answer != NULL && strstr(answer, text) != NULL;
}

/* Returns the number that follows a text in the answer, or 0. */
static uint64_t number_after(const char *answer, const char *text, int base) {
    return has(answer, text) ? strtoull(strstr(answer, text) + strlen(text), NULL, base) : 0;
}

static int is_pending(const char *answer) {
    return has(answer, "\"state\":\"accepted\"") || has(answer, "\"state\":\"attached\"");
}

/* Whether another body has the sequence. A gateway says `pruned` if that body is old. */
static int is_used(const char *answer) {
    return has(answer, "\"outcome\":\"seq_used\"") || has(answer, "\"outcome\":\"pruned\"");
}

/* Posts a body and prints the status line. Sends the same bytes again if they arrived damaged. */
static const char *post(struct gateway *gateway, const uint8_t *body, size_t bytes) {
    for (int tries = 1;; tries++) {
        const char *answer = post_body(gateway, body, bytes), *line = gateway->response;
        if (answer != NULL) printf("%.*s\n", (int)strcspn(line, "\r\n"), line);
        if (!has(answer, "\"outcome\":\"bad_signature\"") || tries == TRIES_MAX) return answer;
    }
}

/* Prints an answer that ends the delivery. */
static int fail(const char *answer) {
    if (answer != NULL) fprintf(stderr, "the gateway refused: %s\n", answer);
    return FAILED;
}

/* Delivers the reading, and returns the exit code. Seals it again only if its sequence was used. */
static int deliver(struct gateway *gateway, weft_device *device, const char *stream,
                   const char *reading) {
    static uint8_t out[WEFT_REGISTRATION_BYTES + 1024];
    for (int tries = 1;; tries++) {
        weft_sealed sealed;
        int error = weft_device_seal(device, stream, strlen(stream), WEFT_TEXT, reading,
                                     strlen(reading), out, sizeof out, &sealed);
        if (check(error, "seal")) return FAILED;
        const char *answer = post(gateway, out, sealed.bytes);
        uint64_t number = number_after(answer, "\"messages\":[\"", 16);
        int is_accepted = is_pending(answer);
        for (int polls = 0; is_pending(answer) && polls < POLLS_MAX; polls++)
            answer = fetch_receipt(gateway, number);
        if (has(answer, "\"outcome\":\"applied\"")) {
            for (int i = 0; i < 32; i++) printf("%02x", sealed.body[i]);
            printf("\n");
            return 0;
        }
        if (is_pending(answer) || (is_accepted && !has(answer, "\"state\":"))) {
            fprintf(stderr, "no outcome yet: fetch /receipts/%s/%016llx later\n", gateway->device,
                    (unsigned long long)number);
            return OPEN;
        }
        if (!is_used(answer) || tries == TRIES_MAX) return fail(answer);
        /* Without the gateway's number, the time in ms is above each earlier sequence. */
        uint64_t next = number_after(answer, "\"next_sequence\":", 10);
        uint8_t address[32];
        error = weft_device_address(device, address);
        if (!error) error = weft_device_sign_for(device, address, next ? next : clock_ms(NULL));
        if (check(error, "sequence")) return FAILED;
    }
}

int main(int argc, char **argv) {
    static uint64_t memory[64]; /* aligned to 8 */
    static uint8_t registration[WEFT_REGISTRATION_BYTES];
    uint8_t network[4], seed[WEFT_SEED_BYTES];
    if (argc < 10 || argc > 11 || from_hex(argv[5], network, sizeof network)) {
        fputs("post HOST PORT DEVICE TOKEN NETWORK SEED FLASH STREAM READING [ADDRESS]\n", stderr);
        return USAGE;
    }
    struct gateway gateway = {argv[1], argv[2], argv[3], argv[4], ""};
    weft_platform platform = {argv[7], flash_read, flash_write, clock_ms, fill};
    if (seed_in(argv[6], &platform, seed)) return FAILED;
    weft_signer signer = {seed, weft_seed_public_key, weft_seed_sign};
    weft_device *device = (weft_device *)memory;
    int error = weft_device_init(device, sizeof memory, network, &signer, &platform);
    if (check(error, "init")) return FAILED;
    if (argc == 11) {
        uint8_t address[32];
        error = weft_address_parse(argv[10], strlen(argv[10]), address);
        /* The time in ms is above each earlier sequence, also if FLASH_FILE is new. */
        if (!error) error = weft_device_sign_for(device, address, clock_ms(NULL));
        if (check(error, "address")) return FAILED;
    } else {
        weft_sealed sealed;
        error = weft_device_register(device, registration, sizeof registration, &sealed);
        if (check(error, "register")) return FAILED;
        /* Another body may have opened the account. The receipt of the reading shows the rest. */
        const char *answer = post(&gateway, registration, sealed.bytes);
        if (!is_pending(answer) && !is_used(answer)) return fail(answer);
    }
    return deliver(&gateway, device, argv[8], argv[9]);
}
