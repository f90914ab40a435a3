/*
 * Runs the cases of core/tests/data/grants.txt through weft_verify.h, each with exactly the memory
 * that the header requires. Prints the largest use of memory and stack. Also seals the readings of
 * clients.txt in the same folder.
 */
#define _POSIX_C_SOURCE 200809L
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "weft_verify.h"

enum { VALUES_MAX = 64, FIELDS_MAX = 12, ROOM = 1 << 20, PAINT = 0xa5, IMAGE_BYTES = 150000 };
/* Distance of the altered bytes: a prime, so that each kind of field is hit. */
enum { STRIDE = 13 };

struct value {
    char *name, *text;
    uint8_t *bytes;
    size_t length;
};

struct board {
    uint8_t flash[2][WEFT_RECORD_BYTES];
    uint64_t now_ms;
};

static struct value values[VALUES_MAX];
static size_t value_count, case_count;
static uint64_t memory[ROOM / 8];
static uint8_t stack[ROOM] __attribute__((aligned(4096))), image[IMAGE_BYTES];

static void require(int holds, const char *name, const char *what) {
    if (holds) return;
    fprintf(stderr, "%s: %s\n", name, what);
    exit(1);
}

static void expect(int actual, int expected, const char *name) {
    require(actual == expected, name, weft_error_text(actual));
}

static int code(const char *name) {
    static const struct { const char *name; int code; } codes[] = {
        {"ok", WEFT_OK}, {"invalid", WEFT_INVALID}, {"stale", WEFT_STALE},
        {"withheld", WEFT_WITHHELD}, {"void", WEFT_VOID}, {"not_covered", WEFT_NOT_COVERED},
        {"disabled", WEFT_DISABLED}, {"manufacturer", WEFT_MANUFACTURER}, {"model", WEFT_MODEL},
        {"not_newer", WEFT_NOT_NEWER}, {"read", WEFT_ACTION_READ}, {"command", WEFT_ACTION_COMMAND},
        {"disable", WEFT_ACTION_DISABLE}, {"manage", WEFT_ACTION_MANAGE},
    };
    size_t at = 0;
    while (strcmp(codes[at].name, name) != 0)
        require(++at < sizeof codes / sizeof *codes, name, "unknown word");
    return codes[at].code;
}

static void define(char **field) {
    require(value_count < VALUES_MAX, field[1], "too many values");
    size_t length = strlen(field[2]) / 2;
    char *text = strdup(field[3] != NULL ? field[3] : "");
    struct value value = {strdup(field[1]), text, malloc(length), length};
    for (size_t at = 0; at < length; at++) {
        char pair[3] = {field[2][2 * at], field[2][2 * at + 1], 0};
        value.bytes[at] = (uint8_t)strtoul(pair, NULL, 16);
    }
    values[value_count++] = value;
}

static struct value *find(const char *name) {
    size_t at = 0;
    while (strcmp(values[at].name, name) != 0) require(++at < value_count, name, "unknown value");
    return &values[at];
}

static weft_verifier verifier_for(const struct value *committee, size_t input_bytes) {
    size_t needed = WEFT_VERIFY_BYTES(committee->length, input_bytes);
    weft_verifier verifier = {memory, needed, committee->bytes, committee->length, 0, 0};
    return verifier;
}

/* The committee of the genesis after the handovers in `names`, which commas separate. */
static struct value advance(char *names) {
    static uint8_t buffers[2][4096];
    struct value committee = *find("committee");
    int turn = 0;
    for (char *name = strtok(names, ",-"); name != NULL; name = strtok(NULL, ",-"), turn ^= 1) {
        struct value *handover = find(name);
        weft_verifier verifier = verifier_for(&committee, handover->length);
        uint8_t *bytes = handover->bytes, *out = buffers[turn];
        size_t length = handover->length, *written = &committee.length;
        expect(weft_committee_advance(&verifier, bytes, length, out, 9, written), WEFT_ROOM, name);
        expect(weft_committee_advance(&verifier, bytes, length - 1, out, 4096, written),
               WEFT_INVALID, name);
        expect(weft_committee_advance(&verifier, bytes, length, out, 4096, written), WEFT_OK, name);
        committee.bytes = out;
    }
    return committee;
}

static void check_access(char **field) {
    const char *name = field[1];
    struct value committee = advance(field[3]), *proof = find(field[4]);
    weft_verifier verifier = verifier_for(&committee, proof->length);
    verifier.now_ms = strtoull(field[10], NULL, 10);
    verifier.age_max_ms = strtoull(field[11], NULL, 10);
    weft_request request = {{0}, {0}, {0}, (uint16_t)code(field[8]), field[9]};
    memcpy(request.device, find(field[5])->bytes, 32);
    memcpy(request.requester, find(field[6])->bytes, 32);
    if (strcmp(field[7], "-") != 0) memcpy(request.grant, find(field[7])->bytes, 32);
    weft_access access;
    uint8_t *bytes = proof->bytes;
    size_t length = proof->length;
    expect(weft_access_check(&verifier, bytes, length, &request, &access), code(field[2]), name);
    if (strcmp(name, "derived") != 0) return;
    require(memcmp(access.requester_key, request.requester, 32) == 0, name, "another key");
    for (size_t at = 0; at < length; at += STRIDE) {
        bytes[at] ^= 1;
        expect(weft_access_check(&verifier, bytes, length, &request, &access), WEFT_INVALID, "bit");
        bytes[at] ^= 1;
        expect(weft_access_check(&verifier, bytes, at, &request, &access), WEFT_INVALID, "cut");
    }
    expect(weft_access_check(&verifier, NULL, 0, &request, &access), WEFT_NULL, "no proof");
    request.action = 16;
    expect(weft_access_check(&verifier, bytes, length, &request, &access), WEFT_ARGUMENT, "member");
    verifier.memory_bytes--;
    expect(weft_access_check(&verifier, bytes, length, &request, &access), WEFT_MEMORY, "memory");
}

static void check_firmware(char **field) {
    const char *name = field[1];
    struct value *manifest = find(field[3]);
    weft_verifier verifier = verifier_for(find("committee"), manifest->length);
    verifier.now_ms = strtoull(field[6], NULL, 10);
    verifier.age_max_ms = strtoull(field[7], NULL, 10);
    uint64_t space[4];
    weft_update *update = (weft_update *)space;
    weft_release release;
    int result = weft_update_init(update, sizeof space, &verifier, manifest->bytes,
                                  manifest->length, find(field[4])->text, field[5], &release);
    expect(result, code(field[2]), name);
    if (result != WEFT_OK) {
        expect(weft_update_part(update, image, WEFT_PART_BYTES), WEFT_ARGUMENT, name);
        return;
    }
    require(release.parts == 3 && release.version[1] == 10, name, "another release");
    for (size_t at = 0; at < IMAGE_BYTES; at += WEFT_PART_BYTES) {
        int is_last = IMAGE_BYTES - at <= WEFT_PART_BYTES;
        size_t length = is_last ? IMAGE_BYTES - at : WEFT_PART_BYTES;
        expect(weft_update_part(update, image + at, length - 1), WEFT_PART, name);
        expect(weft_update_part(update, image + at, length), is_last ? WEFT_OK : WEFT_AGAIN, name);
    }
    expect(weft_update_part(update, image, WEFT_PART_BYTES), WEFT_PART, name);
}

static int flash_read(void *context, int slot, uint8_t record[WEFT_RECORD_BYTES]) {
    memcpy(record, ((struct board *)context)->flash[slot], WEFT_RECORD_BYTES);
    return 0;
}

static int flash_write(void *context, int slot, const uint8_t record[WEFT_RECORD_BYTES]) {
    memcpy(((struct board *)context)->flash[slot], record, WEFT_RECORD_BYTES);
    return 0;
}

static uint64_t clock_ms(void *context) { return ((struct board *)context)->now_ms; }

static void check_reading(char **field) {
    static uint8_t out[WEFT_REGISTRATION_BYTES], address[32];
    const char *name = field[1], *stream = field[5];
    uint64_t sequence = strtoull(field[3], NULL, 10);
    struct board board = {{{0}}, strtoull(field[4], NULL, 10)};
    weft_platform platform = {&board, flash_read, flash_write, clock_ms, NULL};
    weft_signer signer = {find(field[2])->bytes, weft_seed_public_key, weft_seed_sign};
    weft_device *device = (weft_device *)memory;
    weft_sealed sealed;
    expect(weft_device_init(device, ROOM, find("network")->bytes, &signer, &platform), WEFT_OK,
           name);
    if (sequence == 0) {
        expect(weft_device_register(device, out, sizeof out, &sealed), WEFT_OK, name);
    } else {
        struct value *content = find(field[7]);
        expect(weft_device_address(device, address), WEFT_OK, name);
        expect(weft_device_sign_for(device, address, sequence), WEFT_OK, name);
        expect(weft_device_seal(device, stream, strlen(stream), (uint16_t)atoi(field[6]),
                                content->bytes, content->length, out, sizeof out, &sealed),
               WEFT_OK, name);
    }
    struct value *wanted = find(field[8]);
    require(sealed.bytes == wanted->length && memcmp(out, wanted->bytes, sealed.bytes) == 0, name,
            "other bytes");
}

static void *run(void *file) {
    char *line = NULL;
    size_t room = 0;
    while (getline(&line, &room, file) > 0) {
        char *field[FIELDS_MAX] = {strtok(line, " \r\n")};
        if (field[0] == NULL || field[0][0] == '#') continue;
        for (int at = 1; at < FIELDS_MAX; at++) field[at] = strtok(NULL, " \r\n");
        if (strcmp(field[0], "value") == 0) {
            define(field);
            continue;
        }
        /* The C client reads no key files, and verifies no proofs of transactions. */
        if (strcmp(field[0], "key") == 0 || strcmp(field[0], "proof") == 0) continue;
        if (strcmp(field[0], "reading") == 0) check_reading(field);
        else (strcmp(field[0], "access") == 0 ? check_access : check_firmware)(field);
        case_count++;
    }
    free(line);
    return NULL;
}

int main(int count, char **words) {
    FILE *file = count == 2 ? fopen(words[1], "r") : NULL;
    require(file != NULL, "usage", "vectors core/tests/data/grants.txt");
    for (size_t at = 0; at < IMAGE_BYTES; at++) image[at] = (uint8_t)(at % 251);
    memset(memory, PAINT, ROOM);
    memset(stack, PAINT, ROOM);
    pthread_attr_t attributes;
    pthread_t thread;
    pthread_attr_init(&attributes);
    pthread_attr_setstack(&attributes, stack, ROOM);
    require(pthread_create(&thread, &attributes, run, file) == 0, "thread", "cannot start");
    require(pthread_join(thread, NULL) == 0 && case_count > 0, words[1], "no cases");
    size_t unused = 0, memory_max = ROOM;
    while (stack[unused] == PAINT) unused++;
    while (((uint8_t *)memory)[memory_max - 1] == PAINT) memory_max--;
    printf("%zu vectors verified with up to %zu bytes of memory and %zu of stack\n", case_count,
           memory_max, ROOM - unused);
    return fclose(file);
}
