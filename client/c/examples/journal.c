/*
 * A sensor with a journal. Each run is one period between two sleeps.
 *
 *   journal FLASH_FILE record STREAM READING
 *   journal FLASH_FILE send HOST PORT DEVICE TOKEN NETWORK SEED_FILE
 *
 * Begin STREAM with the name of the device, so that two sensors never share a stream.
 * FLASH_FILE simulates 64 KiB of flash. NETWORK is 8 hexadecimal digits. SEED_FILE contains 32
 * secret bytes and is created if missing. Plain HTTP suits only a gateway on a trusted network.
 */
#define _POSIX_C_SOURCE 200809L
#include <fcntl.h>

#include "file_platform.h"
#include "http_link.h"
#include "weft_journal.h"

enum { PAGES = 16, PAGE_BYTES = 4096, WAIT_SECONDS = 10 };
enum { HOST = 3, PORT, DEVICE, TOKEN, NETWORK, SEED_FILE, SEND_ARGUMENTS };

static int file_read(void *file, uint32_t offset, uint8_t *bytes, size_t count) {
    memset(bytes, 0xff, count); /* the file ends with its last erased page */
    return pread(*(int *)file, bytes, count, offset) < 0;
}

static int file_write(void *file, uint32_t offset, const uint8_t *bytes, size_t count) {
    return pwrite(*(int *)file, bytes, count, offset) != (ssize_t)count || fsync(*(int *)file);
}

static int file_erase(void *file, uint32_t offset) {
    uint8_t page[PAGE_BYTES];
    memset(page, 0xff, sizeof page);
    return file_write(file, offset, page, sizeof page);
}

/* Makes a request for the journal. A computer has a clock, so the header Date is not needed. */
static int send_request(void *context, weft_link_request *call) {
    struct gateway *gateway = context;
    const char *answer = request(gateway, call->method, call->path, call->body, call->body_bytes);
    int status;
    if (answer == NULL || sscanf(gateway->response, "%*s %3d", &status) != 1) return 0;
    call->answer_bytes = strnlen(answer, call->answer_room);
    memcpy(call->answer, answer, call->answer_bytes);
    return status;
}

/* Sends messages until the journal is empty or the gateway fails. Returns 0 if it is empty. */
static int deliver(weft_journal *journal, char **argv) {
    static uint8_t message[WEFT_JOURNAL_BUFFER_BYTES(96, 4)], seed[WEFT_SEED_BYTES];
    weft_platform platform = {NULL, flash_read, flash_write, clock_ms, fill};
    weft_signer signer = {seed, weft_seed_public_key, weft_seed_sign};
    struct gateway gateway = {argv[HOST], argv[PORT], argv[DEVICE], argv[TOKEN], ""};
    uint8_t network[4];
    if (from_hex(argv[NETWORK], network, sizeof network)) {
        fprintf(stderr, "invalid network %s: pass 8 hexadecimal digits\n", argv[NETWORK]);
        return 1;
    }
    if (seed_in(argv[SEED_FILE], &platform, seed)) return 1;
    if (check(weft_journal_set_sender(journal, network, &signer, NULL), "key")) return 1;
    weft_link link = {&gateway, send_request, NULL, argv[DEVICE], WAIT_SECONDS};
    int result;
    while ((result = weft_journal_sync(journal, &link, message, sizeof message)) > 0)
        if (result == WEFT_JOURNAL_PENDING) sleep(1);
    return check(result, "sync");
}

int main(int argc, char **argv) {
    static uint64_t memory[WEFT_JOURNAL_BYTES / 8]; /* aligned to 8 */
    weft_journal *journal = (weft_journal *)memory;
    int records = argc == 5 && strcmp(argv[2], "record") == 0;
    if (!records && (argc != SEND_ARGUMENTS || strcmp(argv[2], "send") != 0)) {
        fprintf(stderr, "journal FLASH record STREAM READING\n"
                        "journal FLASH send HOST PORT DEVICE TOKEN NETWORK SEED\n");
        return 2;
    }
    /* Two programs with one flash would write to the same cells. */
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int file = open(argv[1], O_RDWR | O_CREAT, 0600);
    if (file < 0 || fcntl(file, F_SETLKW, &lock) != 0) {
        perror(argv[1]);
        return 1;
    }
    weft_journal_flash flash = {&file, file_read, file_write, file_erase, PAGES, PAGE_BYTES, 4};
    if (check(weft_journal_init(journal, sizeof memory, &flash), "open")) return 1;
    int failed = records ? check(weft_journal_record(journal, argv[3], strlen(argv[3]), WEFT_TEXT,
                                                     argv[4], strlen(argv[4]), clock_ms(NULL)),
                                 "record")
                         : deliver(journal, argv);
    weft_journal_usage usage;
    if (check(weft_journal_status(journal, &usage), "status")) return 1;
    printf("undelivered readings: %zu, free bytes: %zu\n", usage.readings, usage.free_bytes);
    return failed != 0;
}
