/*
 * A device that was written against the header of ccb3971. Do not adapt it: the library keeps it
 * working.
 *
 *   device NETWORK PARENTS ANCHOR WORK_BITS FOLDER
 *
 * Writes to FOLDER: `registration` and `reading`, two sealed bodies, and `transaction`, a third one
 * with its work. The first four arguments are what GET /v1/tips of a node says.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "weft_client.h"

/* The flash: two pages in memory. */
static uint8_t pages[2][WEFT_RECORD_BYTES];

static int read_page(void *context, int slot, uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context;
    memcpy(record, pages[slot], WEFT_RECORD_BYTES);
    return 0;
}

static int write_page(void *context, int slot, const uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context;
    memcpy(pages[slot], record, WEFT_RECORD_BYTES);
    return 0;
}

static uint64_t no_clock(void *context) {
    (void)context;
    return 0;
}

static int random_bytes(void *context, uint8_t *bytes, size_t count) {
    FILE *source = fopen("/dev/urandom", "rb");
    size_t got = source == NULL ? 0 : fread(bytes, 1, count, source);
    (void)context;
    if (source != NULL) fclose(source);
    return got != count;
}

static void must(int error, const char *call) {
    if (error == WEFT_OK) return;
    fprintf(stderr, "%s: %d: %s\n", call, error, weft_error_text(error));
    exit(1);
}

static void parse(const char *digits, uint8_t *bytes, size_t count) {
    for (size_t at = 0; at < count; at++) {
        char pair[3] = {digits[2 * at], digits[2 * at + 1], 0};
        bytes[at] = (uint8_t)strtoul(pair, NULL, 16);
    }
}

static void save(const char *folder, const char *name, const uint8_t *bytes, size_t count) {
    char path[1024];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *file = fopen(path, "wb");
    if (file == NULL || fwrite(bytes, 1, count, file) != count || fclose(file) != 0) exit(1);
}

int main(int argc, char **argv) {
    static uint64_t device_memory[64], work_memory[64];
    static uint8_t room[WEFT_ATTACHMENT_BYTES + WEFT_REGISTRATION_BYTES];
    uint8_t network[4], parents[64], anchor[32], seed[WEFT_SEED_BYTES], address[32];
    weft_platform platform = {
        .context = NULL, .flash_read = read_page, .flash_write = write_page,
        .clock_ms = no_clock, .random = random_bytes,
    };
    weft_signer signer = {
        .context = seed, .public_key = weft_seed_public_key, .sign = weft_seed_sign,
    };
    weft_device *device = (weft_device *)device_memory;
    weft_work *work = (weft_work *)work_memory;
    weft_sealed sealed;
    uint8_t *body = room + WEFT_ATTACHMENT_BYTES;
    size_t left = sizeof room - WEFT_ATTACHMENT_BYTES;
    if (argc != 6 || weft_version() >> 16 != 1) return 2;
    if (weft_device_size() > sizeof device_memory || weft_work_size() > sizeof work_memory) return 3;
    parse(argv[1], network, sizeof network);
    parse(argv[2], parents, sizeof parents);
    parse(argv[3], anchor, sizeof anchor);

    must(weft_seed_new(&platform, seed), "weft_seed_new");
    must(weft_device_init(device, sizeof device_memory, network, &signer, &platform), "init");
    must(weft_device_address(device, address), "weft_device_address");
    must(weft_device_register(device, body, left, &sealed), "weft_device_register");
    if (sealed.bytes != WEFT_REGISTRATION_BYTES || sealed.sequence != 0) return 4;
    save(argv[5], "registration", body, sealed.bytes);
    must(weft_device_seal(device, "c/temp", 6, WEFT_TEXT, "21.4", 4, body, left, &sealed), "seal");
    if (sealed.bytes != WEFT_SEALED_BYTES(6, 4) || sealed.sequence == 0) return 5;
    save(argv[5], "reading", body, sealed.bytes);

    must(weft_device_seal(device, "c/temp", 6, WEFT_JSON, "[1]", 3, body, left, &sealed), "seal");
    uint8_t bits = (uint8_t)atoi(argv[4]);
    must(weft_work_init(work, sizeof work_memory, &sealed, parents, anchor, bits, 0), "work");
    int found = WEFT_AGAIN;
    while (found == WEFT_AGAIN) found = weft_work_step(work, 256);
    must(found, "weft_work_step");
    must(weft_work_attach(work, room, WEFT_ATTACHMENT_BYTES), "weft_work_attach");
    save(argv[5], "transaction", room, WEFT_ATTACHMENT_BYTES + sealed.bytes);
    return weft_device_seal(device, "", 0, 0, "", 0, body, left, &sealed) == WEFT_READING ? 0 : 6;
}
