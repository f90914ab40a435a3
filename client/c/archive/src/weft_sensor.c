/*
 * A sensor: stores the seed in the first page of a flash, and gives the other pages to a journal.
 *
 * The page has two copies of a record: the seed, and the seed XOR `format`. A power cut during
 * the first start loses no account, and neither damage nor a failed read replaces a seed.
 */
#include "weft_sensor.h"

enum { COPIES = 2, CELL_BYTES = 16, RECORD_BYTES = 2 * WEFT_SEED_BYTES };

/* A copy with so many bytes of `format` is damaged or of a later format, and no foreign data. */
enum { RESEMBLING_BYTES_MIN = 8 };

typedef enum { VALID, ERASED, DAMAGED, FOREIGN } copy_state;

static const char format[WEFT_SEED_BYTES + 1] = "Seed of a Weft sensor, format 1.";

static int read_journal(void *context, uint32_t offset, uint8_t *bytes, size_t count) {
    const weft_journal_flash *flash = context;
    return flash->read(flash->context, flash->page_bytes + offset, bytes, count);
}

static int write_journal(void *context, uint32_t offset, const uint8_t *bytes, size_t count) {
    const weft_journal_flash *flash = context;
    return flash->write(flash->context, flash->page_bytes + offset, bytes, count);
}

static int erase_journal(void *context, uint32_t offset) {
    const weft_journal_flash *flash = context;
    return flash->erase(flash->context, flash->page_bytes + offset);
}

static copy_state read_copy(const weft_journal_flash *flash, uint32_t offset, uint8_t *record) {
    size_t matches = 0;
    int ones = 0xff;
    for (uint32_t at = 0; at < RECORD_BYTES; at += CELL_BYTES)
        if (flash->read(flash->context, offset + at, record + at, CELL_BYTES) != 0) return DAMAGED;
    for (size_t i = 0; i < WEFT_SEED_BYTES; i++) {
        matches += (record[i] ^ record[WEFT_SEED_BYTES + i]) == format[i];
        ones &= record[i] & record[WEFT_SEED_BYTES + i];
    }
    if (matches == WEFT_SEED_BYTES) return VALID;
    if (matches >= RESEMBLING_BYTES_MIN) return DAMAGED;
    return ones == 0xff ? ERASED : FOREIGN;
}

static int create_seed(const weft_board *board, uint8_t *record) {
    const weft_journal_flash *flash = &board->flash;
    const weft_platform platform = {.context = board->link.context, .random = board->random};
    const uint32_t unit = flash->write_bytes > CELL_BYTES ? flash->write_bytes : CELL_BYTES;
    int status = weft_seed_new(&platform, record);
    if (status != WEFT_OK) return status;
    for (size_t i = 0; i < WEFT_SEED_BYTES; i++)
        record[WEFT_SEED_BYTES + i] = (uint8_t)(record[i] ^ format[i]);
    if (flash->erase(flash->context, 0) != 0) return WEFT_FLASH;
    for (uint32_t at = 0; at < COPIES * RECORD_BYTES; at += unit)
        if (flash->write(flash->context, at, record + at % RECORD_BYTES, unit) != 0)
            return WEFT_FLASH;
    return read_copy(flash, RECORD_BYTES, record) == VALID ? WEFT_OK : WEFT_FLASH;
}

static int open_seed(const weft_board *board, uint8_t *record) {
    const copy_state second = read_copy(&board->flash, RECORD_BYTES, record);
    if (second == VALID) return WEFT_OK;
    /* A first copy alone has never signed, and a power cut may have left its bits weak. */
    if (second == ERASED) return create_seed(board, record);
    const copy_state first = read_copy(&board->flash, 0, record);
    if (first == VALID) return WEFT_OK;
    return first == DAMAGED || second == DAMAGED ? WEFT_FLASH : create_seed(board, record);
}

static int open_key(weft_sensor *sensor) {
    uint32_t aligned[RECORD_BYTES / 4];
    uint8_t *record = (uint8_t *)aligned;
    int status = open_seed(&sensor->board, record);
    if (status == WEFT_OK)
        status = weft_key_init((weft_key *)sensor->key_memory, sizeof sensor->key_memory, record);
    for (size_t i = 0; i < RECORD_BYTES; i++) ((volatile uint8_t *)record)[i] = 0;
    return status;
}

static int open_journal(weft_journal *journal, weft_journal_flash *flash) {
    const weft_journal_flash rest = {
        .context = flash,
        .read = read_journal,
        .write = write_journal,
        .erase = erase_journal,
        .pages = flash->pages - 1,
        .page_bytes = flash->page_bytes,
        .write_bytes = flash->write_bytes,
    };
    if (!flash->read || !flash->write || !flash->erase) return WEFT_NULL;
    return weft_journal_init(journal, WEFT_JOURNAL_BYTES, &rest);
}

int weft_sensor_start(weft_sensor *sensor, const weft_board *board, const uint8_t network[4]) {
    if (!sensor || !board || !board->link.counter_ms) return WEFT_NULL;
    weft_journal *journal = (weft_journal *)sensor->journal_memory;
    const weft_signer signer = {sensor->key_memory, weft_key_public_key, weft_key_sign};
    uint8_t address[32];
    sensor->journal = NULL;
    sensor->board = *board;
    /* The journal comes first: it refuses wrong sizes and a dead flash before any erasure. */
    int status = open_journal(journal, &sensor->board.flash);
    if (status == WEFT_OK) status = open_key(sensor);
    if (status == WEFT_OK) status = weft_journal_set_sender(journal, network, &signer, NULL);
    if (status == WEFT_OK) status = weft_journal_address(journal, address);
    if (status == WEFT_OK)
        status = weft_address_format(address, 0, sensor->address, sizeof sensor->address);
    if (status == WEFT_OK) sensor->journal = journal;
    return status;
}

static size_t length(const char *text) {
    size_t count = 0;
    while (text[count] != '\0') count++;
    return count;
}

int weft_sensor_record(weft_sensor *sensor, const char *stream, const char *text) {
    if (!sensor || !sensor->journal || !stream || !text) return WEFT_NULL;
    const weft_link *link = &sensor->board.link;
    const uint64_t counter_ms = link->counter_ms(link->context);
    /* A time of 0 would stand for the time of the delivery. */
    return weft_journal_record(sensor->journal, stream, length(stream), WEFT_TEXT, text,
                               length(text), counter_ms > 0 ? counter_ms : 1);
}

int weft_sensor_sync(weft_sensor *sensor) {
    if (!sensor) return WEFT_NULL;
    return weft_journal_sync(sensor->journal, &sensor->board.link, sensor->buffer,
                             sizeof sensor->buffer);
}
