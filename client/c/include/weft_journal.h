// The journal of the tiny client: keeps readings in flash until the ledger has applied them.
//
// The firmware records readings, and calls weft_journal_sync to deliver them to a gateway. The
// flash holds all state, so the device may sleep or lose power at each point. The rules of
// weft_client.h apply; docs/guide/tiny-client.md has an example.
//
// The error codes here add to those of weft_client.h. No error deletes a reading. After a refusal
// of a message, its readings return in the next message; send that after a pause.

#ifndef WEFT_JOURNAL_H
#define WEFT_JOURNAL_H

// Generated from client/ffi/src by `sh client/c/headers.sh`. Do not edit.

#include "weft_client.h"

// Length of a buffer for messages with so many readings, for each stream name and key.
#define WEFT_JOURNAL_BATCH_BYTES(readings, reading_bytes) \
    (WEFT_JOURNAL_BASE_BYTES + (size_t)(readings) * (WEFT_JOURNAL_MEMBER_BYTES + (reading_bytes)))
#define WEFT_JOURNAL_BUFFER_BYTES(readings, reading_bytes)                       \
    (WEFT_JOURNAL_BATCH_BYTES(readings, reading_bytes) > WEFT_REGISTRATION_BYTES \
         ? WEFT_JOURNAL_BATCH_BYTES(readings, reading_bytes)                     \
         : WEFT_REGISTRATION_BYTES)

// Memory that suffices for a journal on each processor, in bytes.
#define WEFT_JOURNAL_BYTES 512u

// Longest content of a reading. Pages below 2 KiB allow less.
#define WEFT_JOURNAL_READING_BYTES_MAX 1024u

// Length of a message without its readings, with the longest stream name and a replaced key.
#define WEFT_JOURNAL_BASE_BYTES 2621u

// Bytes of a message per reading, in addition to its content.
#define WEFT_JOURNAL_MEMBER_BYTES 14u

// No error: all readings are delivered.
#define WEFT_JOURNAL_EMPTY 60

// No error: the gateway has the message, and no outcome yet.
#define WEFT_JOURNAL_PENDING 61

// No error: the receipt belongs to another message.
#define WEFT_JOURNAL_UNRELATED 62

// The journal has no room until messages are delivered.
#define WEFT_JOURNAL_FULL -60

// The sizes of the flash are not supported.
#define WEFT_JOURNAL_GEOMETRY -61

// The flash contains a journal with other sizes, or of a later version.
#define WEFT_JOURNAL_FORMAT -62

// The reading is too long, or its content type is 65000 or above.
#define WEFT_JOURNAL_READING -63

// A time is outside of its range.
#define WEFT_JOURNAL_TIME -64

// The answer is no delivery receipt.
#define WEFT_JOURNAL_ANSWER -65

// Refusal: another body has used the sequence.
#define WEFT_JOURNAL_SEQUENCE_USED -66

// Refusal: the device is disabled, or has another key.
#define WEFT_JOURNAL_BAD_KEY -67

// Refusal: the account is no member of the network.
#define WEFT_JOURNAL_NOT_MEMBER -68

// Refusal: the node lacked account or key, or got damaged bytes.
#define WEFT_JOURNAL_REJECTED -69

// Refusal: the module of an agreement needs more fuel.
#define WEFT_JOURNAL_FUEL -70

// From `weft_journal_sync`: the link has returned no response.
#define WEFT_JOURNAL_NO_RESPONSE -71

// From `weft_journal_sync`: wrong name or token, or the device is disabled.
#define WEFT_JOURNAL_LOGIN -72

// From `weft_journal_sync`: wrong network.
#define WEFT_JOURNAL_DENIED -73

// From `weft_journal_sync`: the gateway is unavailable, or the quota is used.
#define WEFT_JOURNAL_BUSY -74

// From `weft_journal_sync`: the message is still pending after 20 answers.
#define WEFT_JOURNAL_TIMEOUT -75

// From `weft_journal_sync`: the response to the request for the time has none.
#define WEFT_JOURNAL_NO_TIME -76

// From `weft_journal_sync`: the device name or the wait of the link is invalid.
#define WEFT_JOURNAL_LINK -77

// Room for the value of the header Date, in bytes.
#define WEFT_DATE_BYTES 32u

// A journal, in `weft_journal_size()` bytes of the caller's memory.
typedef struct weft_journal weft_journal;

// NOR flash that belongs to the journal alone. Offsets count from its first page, and buffers are
// aligned to 4. The functions return 0 on success. No byte is written twice between two erasures.
typedef struct weft_journal_flash {
    // Passed to each function unchanged.
    void *context;
    // Reads 16 bytes at a multiple of 16. A word that fails the error correction of the hardware
    // may return an error or any bytes. Only its own content is lost.
    int (*read)(void *context, uint32_t offset, uint8_t *bytes, size_t count);
    // Writes 16 bytes at a multiple of 16, or 32 at a multiple of 32 if `write_bytes` is 32.
    // Returns once the bytes survive a power cut.
    int (*write)(void *context, uint32_t offset, const uint8_t *bytes, size_t count);
    // Sets all bytes of the page that begins at `offset` to 0xff.
    int (*erase)(void *context, uint32_t offset);
    // Number of pages: 4 to 65,535, with less than 4 GiB in total.
    uint32_t pages;
    // Unit of erasing: a multiple of 32, from 256 bytes to 512 KiB.
    uint32_t page_bytes;
    // Unit of writing: 1, 2, 4, 8, 16 or 32.
    uint32_t write_bytes;
} weft_journal_flash;

// Fill level of a journal.
typedef struct weft_journal_usage {
    // Readings that are not delivered.
    size_t readings;
    // Flash for further readings; one of up to 4 bytes takes 16.
    size_t free_bytes;
    // Unreadable flash among the readings, after a power cut or damage.
    size_t damaged_bytes;
} weft_journal_usage;

// A request to the gateway, over HTTP or CoAP. Its pointers are valid during the callback.
typedef struct weft_link_request {
    // `GET` or `POST`.
    const char *method;
    // The path with its query, as in `/up/attic/sealed?wait_final=3`.
    const char *path;
    // The body, of the type `application/vnd.weft.body`. NULL for `GET`.
    const uint8_t *body;
    // Length of the body.
    size_t body_bytes;
    // Room for the body of the response; cut a longer one.
    char *answer;
    // Length of that room.
    size_t answer_room;
    // Used bytes of that room, set by the callback.
    size_t answer_bytes;
    // `WEFT_DATE_BYTES` of room for the value of the header Date, if any.
    char *date;
} weft_link_request;

// Link to a gateway.
typedef struct weft_link {
    // Passed to each function unchanged.
    void *context;
    // Sends the request with the device token, and stores the response, whatever its status.
    // Returns that status, such as 201, or 401 for 4.01 of CoAP. Returns 0 or less without a
    // response. Must not call a function of this journal.
    int (*request)(void *context, weft_link_request *request);
    // The counter whose values the firmware records. NULL if the firmware records real times.
    uint64_t (*counter_ms)(void *context);
    // Name of the device at the gateway.
    const char *device;
    // Longest wait of the gateway for a final receipt: 0 to 60.
    uint32_t wait_seconds;
} weft_link;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Returns the size of the memory for a journal.
size_t weft_journal_size(void);

// Opens the journal, and writes nothing. A flash without a journal counts as empty, and its
// content is erased page by page. The structure is copied, but its context must outlive the
// journal.
int weft_journal_init(weft_journal *journal,
                      size_t size,
                      const weft_journal_flash *flash);

// Stores a reading, which survives a power cut once the call has returned. `time_ms`: ms since
// 1970, or the ms of a counter that keeps running during sleep, or 0 for the time of the delivery.
int weft_journal_record(weft_journal *journal,
                        const char *stream,
                        size_t stream_bytes,
                        uint16_t content_type,
                        const void *reading,
                        size_t reading_bytes,
                        uint64_t time_ms);

// As `weft_journal_record`, for a reading that is also an event of the agreement with this id. The
// journal estimates the fuel. A report without a time has a message of its own.
int weft_journal_report(weft_journal *journal,
                        const uint8_t agreement[32],
                        const char *stream,
                        size_t stream_bytes,
                        uint16_t content_type,
                        const void *reading,
                        size_t reading_bytes,
                        uint64_t time_ms);

// Dates the readings of a counter, which shows `counter_ms` at the time `now_ms` and may wrap at
// 32 bits. Times between two calls are interpolated, and a call also dates later readings until
// the counter restarts. Call it before `weft_journal_next_message`, because a message never
// changes. Returns `WEFT_JOURNAL_FULL` while the readings of three datings are undelivered; a call
// makes one, and more after a restart or a wrap. `weft_journal_sync` makes this call by itself.
int weft_journal_set_time(weft_journal *journal, uint64_t counter_ms, uint64_t now_ms);

// Writes the fill level. The call reads all undelivered readings.
int weft_journal_status(weft_journal *journal, weft_journal_usage *usage);

// Counts the pages that were skipped or have lost a header at their last use. A power cut can add
// one until its page is used again; a count that stays shows wear.
int weft_journal_worn_pages(weft_journal *journal, uint32_t *pages);

// Sets the identity that signs. Without one, the functions for the address, the sync, messages and
// answers return `WEFT_NULL`. The context of the signer must outlive the journal. `address`: NULL,
// or the account whose key was replaced by that of the signer.
int weft_journal_set_sender(weft_journal *journal,
                            const uint8_t network[4],
                            const weft_signer *signer,
                            const uint8_t address[32]);

// Writes the address of the sender.
int weft_journal_address(const weft_journal *journal, uint8_t address[32]);

// Writes the next message, or returns `WEFT_JOURNAL_EMPTY`. The first message registers the
// device. Each other one has the oldest readings of one stream, as many as fit. The message stays
// the same until its final receipt is handled, so later buffers must not be shorter.
//
// This function and `weft_journal_handle_answer` replace `weft_journal_sync` on a link without
// requests, such as MQTT.
int weft_journal_next_message(weft_journal *journal,
                              uint8_t *out,
                              size_t room,
                              weft_sealed *sealed);

// Takes the JSON of a delivery receipt, which the response with the HTTP status 409 is too.
// `WEFT_OK`: the message is applied, and its readings are freed. `WEFT_JOURNAL_PENDING`: `number`,
// unless it is NULL, names the receipt to fetch later, as 16 hexadecimal digits in
// `GET /receipts/DEVICE/NUMBER`. Receipts are not signed, so the link must authenticate the
// gateway.
int weft_journal_handle_answer(weft_journal *journal,
                               const void *answer,
                               size_t answer_bytes,
                               uint64_t *number);

// Takes one step of the delivery, with at most one signature and one request: learns the time,
// registers the device, posts a batch or fetches a receipt. Call it until the result is not
// positive, which takes a bounded number of steps per message. The firmware may record, sleep or
// restart between two steps.
//
// - `WEFT_OK`: all readings are delivered.
// - `WEFT_AGAIN`: call again.
// - `WEFT_JOURNAL_PENDING`: call again after about 200 ms.
// - An error: the readings stay in flash; call again in the next period.
//
// `buffer`: `WEFT_JOURNAL_BUFFER_BYTES`, as for `weft_journal_next_message`. It is free between
// calls.
int weft_journal_sync(weft_journal *journal,
                      const weft_link *link,
                      uint8_t *buffer,
                      size_t room);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* WEFT_JOURNAL_H */
