/*
 * The journal of the tiny client: keeps readings in flash until the ledger has applied them.
 *
 * The firmware records readings, sends each message to a gateway, and passes the answers back. The
 * flash holds all state, so the device may sleep or lose power at each point. The rules of
 * weft_client.h apply; docs/guide/tiny-journal.md has an example and the limits.
 */
#ifndef WEFT_JOURNAL_H
#define WEFT_JOURNAL_H

#include "weft_client.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Results that are no errors. */
#define WEFT_JOURNAL_EMPTY 60          /* all readings are delivered */
#define WEFT_JOURNAL_PENDING 61        /* the gateway has the message, and no outcome yet */
#define WEFT_JOURNAL_UNRELATED 62      /* the receipt belongs to another message */
/* Errors, besides those of weft_client.h. No error deletes a reading. */
#define WEFT_JOURNAL_FULL -60          /* no room before messages are delivered */
#define WEFT_JOURNAL_GEOMETRY -61      /* the sizes of the flash are not supported */
#define WEFT_JOURNAL_FORMAT -62        /* the flash has a journal of other sizes or version */
#define WEFT_JOURNAL_READING -63       /* the reading is too long, or its type is 65000 or above */
#define WEFT_JOURNAL_TIME -64          /* a time is outside of its range */
#define WEFT_JOURNAL_ANSWER -65        /* the answer is no delivery receipt */
/* Refusals of a message. Its readings return in the next message; send that after a pause. */
#define WEFT_JOURNAL_SEQUENCE_USED -66 /* another body has used the sequence */
#define WEFT_JOURNAL_BAD_KEY -67       /* the device is disabled, or its key was replaced */
#define WEFT_JOURNAL_NOT_MEMBER -68    /* the account is no member of the network */
#define WEFT_JOURNAL_REJECTED -69      /* the node lacked account or key, or got damaged bytes */
#define WEFT_JOURNAL_FUEL -70          /* the module of an agreement needs more fuel */

/* Longest content of a reading. Pages below 2 KiB allow less. */
#define WEFT_JOURNAL_READING_BYTES_MAX 1024u
/* Length of a buffer for messages with so many readings, for each stream name and key. */
#define WEFT_JOURNAL_BASE_BYTES 2621u
#define WEFT_JOURNAL_MEMBER_BYTES 14u
#define WEFT_JOURNAL_BATCH_BYTES(readings, reading_bytes) \
    (WEFT_JOURNAL_BASE_BYTES + (size_t)(readings) * (WEFT_JOURNAL_MEMBER_BYTES + (reading_bytes)))
#define WEFT_JOURNAL_BUFFER_BYTES(readings, reading_bytes)                       \
    (WEFT_JOURNAL_BATCH_BYTES(readings, reading_bytes) > WEFT_REGISTRATION_BYTES \
         ? WEFT_JOURNAL_BATCH_BYTES(readings, reading_bytes)                     \
         : WEFT_REGISTRATION_BYTES)

typedef struct weft_journal weft_journal;

/*
 * NOR flash that belongs to the journal alone. Offsets count from its first page, and buffers are
 * aligned to 4. The functions return 0 on success. No byte is written twice between two erasures.
 */
typedef struct weft_journal_flash {
    void *context; /* passed to each function unchanged */
    /*
     * Reads 16 bytes at a multiple of 16. An interrupted write can leave a word that fails the
     * error correction of the hardware: return any bytes for it, and no error.
     */
    int (*read)(void *context, uint32_t offset, uint8_t *bytes, size_t count);
    /*
     * Writes 16 bytes at a multiple of 16, or 32 at a multiple of 32 if write_bytes is 32. Returns
     * once the bytes survive a power cut.
     */
    int (*write)(void *context, uint32_t offset, const uint8_t *bytes, size_t count);
    /* Sets all bytes of the page that begins at offset to 0xff. */
    int (*erase)(void *context, uint32_t offset);
    uint32_t pages;       /* 4 to 65,535, with less than 4 GiB in total */
    uint32_t page_bytes;  /* unit of erasing: a multiple of 32, from 256 bytes to 512 KiB */
    uint32_t write_bytes; /* unit of writing: 1, 2, 4, 8, 16 or 32 */
} weft_journal_flash;

/* Fill level of a journal. */
typedef struct weft_journal_usage {
    size_t readings;      /* readings that are not delivered */
    size_t free_bytes;    /* flash for further readings; one of up to 4 bytes takes 16 */
    size_t damaged_bytes; /* unreadable flash among the readings, after a power cut or damage */
} weft_journal_usage;

/* Size of the memory for a journal. */
size_t weft_journal_size(void);
/*
 * Opens the journal, and writes nothing. A flash without a journal counts as empty, and its content
 * is erased page by page. The structure is copied, but its context must outlive the journal.
 */
int weft_journal_init(weft_journal *journal, size_t size, const weft_journal_flash *flash);
/*
 * Stores a reading, which survives a power cut once the call has returned. time_ms: ms since 1970,
 * or the ms of a counter for weft_journal_set_time, or 0 for the time of the delivery.
 */
int weft_journal_record(weft_journal *journal, const char *stream, size_t stream_bytes,
                        uint16_t content_type, const void *reading, size_t reading_bytes,
                        uint64_t time_ms);
/*
 * As weft_journal_record, for a reading that is also an event of the agreement with this id. The
 * journal estimates the fuel. A report without a time has a message of its own.
 */
int weft_journal_report(weft_journal *journal, const uint8_t agreement[32], const char *stream,
                        size_t stream_bytes, uint16_t content_type, const void *reading,
                        size_t reading_bytes, uint64_t time_ms);
/*
 * Dates the readings since the last start of a counter, which shows counter_ms at the time now_ms.
 * Call it before weft_journal_next_message, because a message never changes. Returns
 * WEFT_JOURNAL_FULL while the readings of three earlier calls are undelivered.
 */
int weft_journal_set_time(weft_journal *journal, uint64_t counter_ms, uint64_t now_ms);
/* Writes the fill level. The call reads all undelivered readings. */
int weft_journal_status(weft_journal *journal, weft_journal_usage *usage);

/*
 * Sets the identity for the functions below, which return WEFT_NULL without one. The context of
 * the signer must outlive the journal. address: NULL, or the account whose key was replaced by that
 * of the signer.
 */
int weft_journal_set_sender(weft_journal *journal, const uint8_t network[4],
                            const weft_signer *signer, const uint8_t address[32]);
/* Writes the address of the sender. */
int weft_journal_address(const weft_journal *journal, uint8_t address[32]);
/*
 * Writes the next message, or returns WEFT_JOURNAL_EMPTY. The first message registers the device.
 * Each other one has the oldest readings of one stream, as many as fit. The message stays the same
 * until its final receipt is handled, so later buffers must not be shorter.
 */
int weft_journal_next_message(weft_journal *journal, uint8_t *out, size_t room,
                              weft_sealed *sealed);
/*
 * Takes the JSON of a delivery receipt, which the response with the HTTP status 409 is too.
 * WEFT_OK: the message is applied, and its readings are freed. WEFT_JOURNAL_PENDING: number, unless
 * it is NULL, names the receipt to fetch later, as 16 hexadecimal digits in
 * GET /receipts/DEVICE/NUMBER. Receipts are not signed, so the link must authenticate the gateway.
 */
int weft_journal_handle_answer(weft_journal *journal, const void *answer, size_t answer_bytes,
                               uint64_t *number);

#ifdef __cplusplus
}
#endif
#endif
