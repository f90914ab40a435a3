/*
 * Firmware that runs calls of the library for probe.py, and measures each one.
 *
 * request:  command (1 byte) | argument (32 bytes)
 * response: status | timer ticks | stack in bytes | length of the output (4 bytes each) | output
 */
#include "board.h"
#include "ram_flash.h"

enum { PAINT = 0x5ac3e187, OWN_STACK_BYTES = 128, TURNS = 1000000 };

extern uint32_t static_end[], stack_top[];

static uint8_t argument[32], seed[WEFT_SEED_BYTES], records[2][WEFT_RECORD_BYTES];
static uint8_t out[WEFT_JOURNAL_BUFFER_BYTES(96, 4)];
static uint64_t key[WEFT_KEY_BYTES / 8], device[32], work[64], journal[40];
static const uint8_t network[4] = {1, 2, 3, 4};
static weft_sealed sealed;
/* Not in registers, which a call would push onto the stack that is examined. */
static volatile uint32_t ticks, out_bytes;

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

static int start_device(weft_signer signer) {
    weft_platform platform = {NULL, flash_read, flash_write, NULL, NULL};
    __builtin_memset(records, 0xff, sizeof records);
    return weft_device_init((weft_device *)device, sizeof device, network, &signer, &platform);
}

static int draw_argument(void *context, uint8_t *bytes, size_t count) {
    (void)context;
    __builtin_memcpy(bytes, argument, count);
    return 0;
}

static int start_journal(void) {
    weft_signer signer = {key, weft_key_public_key, weft_key_sign};
    int status = weft_journal_init((weft_journal *)journal, sizeof journal, &ram_flash);
    return status ? status : weft_journal_set_sender((void *)journal, network, &signer, NULL);
}

/* A loop of two instructions. */
static int calibrate(void) {
    int turns = TURNS;
#if defined(__riscv) || defined(__XTENSA__)
    __asm__ volatile("1: addi %0, %0, -1\n bnez %0, 1b" : "+r"(turns));
#else
    __asm__ volatile(".syntax unified\n 1: subs %0, #1\n bne 1b" : "+l"(turns) : : "cc");
#endif
    return turns;
}

/* Writes the receipt that says that the last message is applied, and returns its length. */
static size_t write_receipt(void) {
    static const char start[] = "{\"state\":\"final\",\"outcome\":\"applied\",\"body\":\"";
    size_t length = sizeof start - 1;
    __builtin_memcpy(out, start, length);
    for (int i = 0; i < 64; i++)
        out[length++] = (uint8_t)"0123456789abcdef"[sealed.body[i / 2] >> (i % 2 ? 0 : 4) & 15];
    __builtin_memcpy(out + length, "\"}", 2);
    return length + 2;
}

static int output(int status, size_t bytes) {
    out_bytes = status == WEFT_OK ? bytes : 0;
    return status;
}

__attribute__((noinline)) static int probe_run(int command) {
    int status;
    switch (command) {
    case 'c': return calibrate();
    case 'k':
        __builtin_memcpy(seed, argument, sizeof seed);
        return weft_key_init((weft_key *)key, sizeof key, seed);
    case 'n': return weft_seed_new(&(weft_platform){.random = draw_argument}, seed);
    case 'x': return weft_key_wipe((weft_key *)key);
    case 'm': return output(WEFT_OK, sizeof key);
    case 'g': return output(weft_key_sign(key, argument, out), WEFT_SIGNATURE_BYTES);
    case 'G': return output(weft_seed_sign(seed, argument, out), WEFT_SIGNATURE_BYTES);
    case 'i': return start_device((weft_signer){key, weft_key_public_key, weft_key_sign});
    case 'I': return start_device((weft_signer){seed, weft_seed_public_key, weft_seed_sign});
    case 'r':
        status = weft_device_register((weft_device *)device, out, sizeof out, &sealed);
        return output(status, sealed.bytes);
    case 's':
        status = weft_device_seal((weft_device *)device, "temp", 4, WEFT_TEXT, "21.4", 4, out,
                                  sizeof out, &sealed);
        return output(status, sealed.bytes);
    case 'w':
        status = weft_work_init((weft_work *)work, sizeof work, &sealed, out, argument, 24, 0);
        return status == WEFT_OK ? weft_work_step((weft_work *)work, 1000) : status;
    case 'j': return start_journal();
    case 'a':
        return weft_journal_record((weft_journal *)journal, "hall/temp", 9, WEFT_TEXT, "21.4", 4,
                                   UINT64_C(1760000000000));
    case 'b':
        status = weft_journal_next_message((weft_journal *)journal, out, sizeof out, &sealed);
        return output(status, sealed.bytes);
    case 'h':
        return weft_journal_handle_answer((weft_journal *)journal, out, write_receipt(), NULL);
    default: return WEFT_NULL;
    }
}

static uint8_t probe_get(void) {
    int byte;
    while ((byte = board_get()) < 0) continue;
    return (uint8_t)byte;
}

static void probe_put(uint32_t word) {
    for (int shift = 0; shift < 32; shift += 8) board_put((uint8_t)(word >> shift));
}

/* The command 'm' outputs the key, and 'd' the stack that the previous command has left. */
int main(void) {
    const uint32_t *end = (const uint32_t *)((uintptr_t)stack_top - OWN_STACK_BYTES);
    probe_put(board_ticks_per_ms);
    for (;;) {
        int command = probe_get(), status = WEFT_OK;
        uint32_t *word;
        for (size_t i = 0; i < sizeof argument; i++) argument[i] = probe_get();
        if (command != 'd') {
            for (word = static_end; word < end; word++) *(volatile uint32_t *)word = PAINT;
            out_bytes = 0;
            ticks = board_ticks();
            status = probe_run(command);
            ticks = board_ticks() - ticks;
        }
        for (word = static_end; *word == PAINT; word++) continue;
        const void *start = command == 'd' ? (void *)word : command == 'm' ? (void *)key : out;
        if (command == 'd') out_bytes = (uintptr_t)end - (uintptr_t)word;
        probe_put((uint32_t)status);
        probe_put(ticks);
        probe_put((uintptr_t)stack_top - (uintptr_t)word);
        probe_put(out_bytes);
        for (uint32_t i = 0; i < out_bytes; i++) board_put(((const uint8_t *)start)[i]);
    }
}
