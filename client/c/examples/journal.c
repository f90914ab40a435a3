/*
 * A sensor with a journal. Each run is one period between two sleeps.
 *
 *   journal FLASH_FILE record STREAM READING
 *   journal FLASH_FILE send HOST PORT DEVICE TOKEN NETWORK SEED_FILE
 *
 * FLASH_FILE simulates 64 KiB of flash. NETWORK is 8 hexadecimal digits. SEED_FILE contains 32
 * secret bytes and is created if missing. Plain HTTP suits only a gateway on a trusted network.
 */
#define _POSIX_C_SOURCE 200809L
#include <fcntl.h>
#include <inttypes.h>
#include <netdb.h>
#include <sys/socket.h>

#include "file_platform.h"
#include "weft_journal.h"

enum { PAGES = 16, PAGE_BYTES = 4096, POLLS_MAX = 100, REFUSALS_MAX = 3 };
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

/* Sends a request to the gateway. Returns the body of the response, or NULL without a response. */
static const char *request(char **argv, const char *target, const uint8_t *body, size_t bytes) {
    static char response[2048];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    struct timeval limit = {.tv_sec = 10};
    if (getaddrinfo(argv[HOST], argv[PORT], &hints, &found) != 0) return NULL;
    int link = socket(found->ai_family, SOCK_STREAM, 0);
    int failed = link < 0 || setsockopt(link, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) ||
                 connect(link, found->ai_addr, found->ai_addrlen) != 0;
    freeaddrinfo(found);
    failed = failed || dprintf(link,
                               "%s HTTP/1.0\r\nAuthorization: Bearer %s\r\nContent-Length: %zu\r\n"
                               "Content-Type: application/vnd.weft.body\r\n\r\n",
                               target, argv[TOKEN], bytes) < 0;
    failed = failed || (bytes > 0 && write(link, body, bytes) != (ssize_t)bytes);
    size_t length = 0;
    for (ssize_t got; !failed && (got = read(link, response + length, 2047 - length)) > 0;) {
        length += (size_t)got;
    }
    if (link >= 0) close(link);
    response[length] = 0;
    const char *end = strstr(response, "\r\n\r\n");
    return end == NULL ? NULL : end + 4;
}

/* Posts a message, and follows its receipt. Returns the result of the last answer. */
static int post(weft_journal *journal, char **argv, const uint8_t *message, size_t bytes) {
    char target[256];
    snprintf(target, sizeof target, "POST /up/%s/sealed", argv[DEVICE]);
    const char *answer = request(argv, target, message, bytes);
    for (int polls = 0; answer != NULL; polls++) {
        uint64_t number;
        int result = weft_journal_handle_answer(journal, answer, strlen(answer), &number);
        if (result == WEFT_JOURNAL_ANSWER) fprintf(stderr, "gateway: %s\n", answer);
        if (result != WEFT_JOURNAL_PENDING || polls == POLLS_MAX) return result;
        nanosleep(&(struct timespec){.tv_nsec = 200000000}, NULL);
        snprintf(target, sizeof target, "GET /receipts/%s/%016" PRIx64, argv[DEVICE], number);
        answer = request(argv, target, NULL, 0);
    }
    fprintf(stderr, "no response from the gateway: check that it runs, and its port\n");
    return WEFT_JOURNAL_ANSWER;
}

/* Sends messages until the journal is empty or the gateway fails. Returns 0 if it is empty. */
static int deliver(weft_journal *journal, char **argv) {
    static uint8_t message[WEFT_JOURNAL_BUFFER_BYTES(96, 4)], seed[WEFT_SEED_BYTES];
    weft_platform platform = {NULL, flash_read, flash_write, clock_ms, fill};
    weft_signer signer = {seed, weft_seed_public_key, weft_seed_sign};
    uint8_t network[4];
    if (from_hex(argv[NETWORK], network, sizeof network)) {
        fprintf(stderr, "invalid network %s: pass 8 hexadecimal digits\n", argv[NETWORK]);
        return 1;
    }
    if (seed_in(argv[SEED_FILE], &platform, seed)) return 1;
    if (check(weft_journal_set_sender(journal, network, &signer, NULL), "key")) return 1;
    for (int refusals = 0; refusals < REFUSALS_MAX;) {
        weft_sealed sealed;
        int result = weft_journal_next_message(journal, message, sizeof message, &sealed);
        if (result == WEFT_JOURNAL_EMPTY) return 0;
        if (check(result, "message")) return 1;
        result = check(post(journal, argv, message, sealed.bytes), "answer");
        if (result == WEFT_JOURNAL_ANSWER || result == WEFT_JOURNAL_PENDING) return 1;
        refusals += result != WEFT_OK;
    }
    return 1;
}

int main(int argc, char **argv) {
    static uint64_t memory[64]; /* aligned to 8 */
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
