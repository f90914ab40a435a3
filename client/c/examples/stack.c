/*
 * Prints the memory of a device, and the stack needed for starting and sealing: with the library's
 * derived key, and with an external signer, such as a secure element or a separate task.
 * Fails if both signers do not produce the same bytes.
 */
#define _POSIX_C_SOURCE 200112L
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "weft_client.h"

enum { STACK = 1 << 20, PAINT = 0xa5, ROUNDS = 32 };
static unsigned char stacks[2][STACK] __attribute__((aligned(4096)));
static const uint8_t network[4];
static uint8_t seed[WEFT_SEED_BYTES] = {7};

/* A device with its flash and what it sealed last. */
struct bench {
    weft_signer signer;
    uint64_t memory[64];
    uint8_t record[2][WEFT_RECORD_BYTES], out[WEFT_REGISTRATION_BYTES + 64];
    weft_sealed sealed;
    int error;
};

static int flash_read(void *context, int slot, uint8_t to[WEFT_RECORD_BYTES]) {
    memcpy(to, ((struct bench *)context)->record[slot], WEFT_RECORD_BYTES);
    return 0;
}

static int flash_write(void *context, int slot, const uint8_t from[WEFT_RECORD_BYTES]) {
    memcpy(((struct bench *)context)->record[slot], from, WEFT_RECORD_BYTES);
    return 0;
}

static void *start(void *context) {
    struct bench *bench = context;
    weft_platform platform = {bench, flash_read, flash_write, NULL, NULL};
    bench->error = weft_device_init((weft_device *)bench->memory, sizeof bench->memory, network,
                                    &bench->signer, &platform);
    return NULL;
}

static void *enrol(void *context) {
    struct bench *bench = context;
    bench->error = weft_device_register((weft_device *)bench->memory, bench->out,
                                        sizeof bench->out, &bench->sealed);
    return NULL;
}

static void *seal(void *context) {
    struct bench *bench = context;
    bench->error = weft_device_seal((weft_device *)bench->memory, "s", 1, WEFT_TEXT, "1", 1,
                                    bench->out, sizeof bench->out, &bench->sealed);
    return NULL;
}

static void *idle(void *nothing) { return nothing; }

/* Calls run on one of the stacks, which is filled with a pattern before. */
static int on_stack(int which, void *(*run)(void *), void *context) {
    pthread_attr_t attributes;
    pthread_t thread;
    memset(stacks[which], PAINT, STACK);
    pthread_attr_init(&attributes);
    pthread_attr_setstack(&attributes, stacks[which], STACK);
    return pthread_create(&thread, &attributes, run, context) != 0 ||
           pthread_join(thread, NULL) != 0;
}

/* Returns the number of bytes that run uses of the first stack; 0 if no thread can be started. */
static size_t used(void *(*run)(void *), void *context) {
    size_t clean = 0;
    if (on_stack(0, run, context)) return 0;
    while (clean < STACK && stacks[0][clean] == PAINT) clean++;
    return STACK - clean;
}

/* Request to the external signer: a separate task that holds the seed. */
struct request {
    const uint8_t *message;
    uint8_t *made;
    int error;
};

static void *serve_request(void *context) {
    struct request *request = context;
    request->error = request->message == NULL ? weft_seed_public_key(seed, request->made)
                                            : weft_seed_sign(seed, request->message, request->made);
    return NULL;
}

static int external_public_key(void *switched_on, uint8_t public_key[WEFT_PUBLIC_KEY_BYTES]) {
    struct request request = {NULL, public_key, 1};
    return !*(int *)switched_on || on_stack(1, serve_request, &request) || request.error;
}

static int external_sign(void *switched_on, const uint8_t message[32],
                    uint8_t signature[WEFT_SIGNATURE_BYTES]) {
    struct request request = {message, signature, 1};
    return !*(int *)switched_on || on_stack(1, serve_request, &request) || request.error;
}

static int expect(int is_right, const char *what) {
    if (!is_right) fprintf(stderr, "wrong: %s\n", what);
    return !is_right;
}

int main(void) {
    static struct bench internal, external;
    static int switched_on = 1;
    static uint64_t memory[WEFT_KEY_BYTES / 8];
    weft_key *key = (weft_key *)memory;
    if (expect(weft_key_init(key, sizeof memory - 1, seed) == WEFT_MEMORY, "a key needs memory") ||
        expect(weft_key_init(key, sizeof memory, NULL) == WEFT_NULL, "a key needs a seed") ||
        expect(weft_key_init(key, sizeof memory, seed) == WEFT_OK, "derive"))
        return 1;
    internal.signer = (weft_signer){key, weft_key_public_key, weft_key_sign};
    external.signer = (weft_signer){&switched_on, external_public_key, external_sign};
    size_t base = used(idle, NULL), began[2] = {used(start, &internal), used(start, &external)};
    size_t sealed[2] = {used(enrol, &internal), used(enrol, &external)};
    if (expect(internal.error == WEFT_OK && external.error == WEFT_OK, "register") ||
        expect(internal.sealed.bytes == WEFT_REGISTRATION_BYTES, "WEFT_REGISTRATION_BYTES") ||
        expect(memcmp(internal.out, external.out, internal.sealed.bytes) == 0,
               "registrations are the same"))
        return 1;
    /* The number of signing attempts depends on the message, so this takes the maximum. */
    for (int round = 0; round < ROUNDS; round++) {
        size_t now[2] = {used(seal, &internal), used(seal, &external)};
        for (int i = 0; i < 2; i++)
            if (now[i] > sealed[i]) sealed[i] = now[i];
        if (expect(internal.error == WEFT_OK && external.error == WEFT_OK, "seal") ||
            expect(internal.sealed.bytes == WEFT_SEALED_BYTES(1, 1), "WEFT_SEALED_BYTES") ||
            expect(memcmp(internal.out, external.out, internal.sealed.bytes) == 0,
                   "both seal the same"))
            return 1;
    }
    weft_key_wipe(key);
    seal(&internal);
    if (expect(internal.error == WEFT_KEY, "a wiped key signs nothing")) return 1;
    switched_on = 0;
    seal(&external);
    if (expect(external.error == WEFT_KEY, "a failed signer is reported")) return 1;
    start(&external);
    if (expect(external.error == WEFT_KEY, "a signer without a key is reported")) return 1;
    printf("device %zu bytes, work %zu bytes, stack: start %zu bytes, one seal %zu bytes; "
           "with an external signer %zu and %zu\n",
           weft_device_size(), weft_work_size(), began[0] - base, sealed[0] - base,
           began[1] - base, sealed[1] - base);
    return 0;
}
