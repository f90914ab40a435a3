// The tiny client of Weft: a device that seals its own readings.
//
// C99. No allocation, no threads, no sockets: the caller provides the memory and sends the output
// over any link. Functions return 0 or an error code; weft_error_text describes it. Structures in
// the caller's memory must be aligned to 8 and must not move while they are used.
//
// Only one thread at a time may use a device. A call needs up to 10 kB of stack with weft_key_sign,
// and 15 kB with weft_seed_sign. docs/reference/tiny-client.md has the figures.

#ifndef WEFT_CLIENT_H
#define WEFT_CLIENT_H

// Generated from client/ffi/src by `sh client/c/headers.sh`. Do not edit.

#include <stddef.h>
#include <stdint.h>

// Length of a sealed reading, in bytes.
#define WEFT_SEALED_BYTES(stream_bytes, reading_bytes) \
    (WEFT_SEALED_BASE_BYTES + (size_t)(stream_bytes) + (size_t)(reading_bytes))

// Success. Error codes are negative, and a code never changes its meaning.
#define WEFT_OK 0

// The work or the sync needs another step.
#define WEFT_AGAIN 1

// A pointer is null.
#define WEFT_NULL -1

// The memory is too small, or not aligned to 8.
#define WEFT_MEMORY -2

// The buffer is too small.
#define WEFT_ROOM -3

// The stream name or the reading is invalid.
#define WEFT_READING -4

// Signing failed.
#define WEFT_KEY -5

// Flash access failed.
#define WEFT_FLASH -6

// Both records of the sequence are damaged.
#define WEFT_DAMAGED -7

// All sequences are used.
#define WEFT_USED -8

// The random source is missing, failed or stuck.
#define WEFT_RANDOM -9

// The text is no address.
#define WEFT_ADDRESS -10

// Content type of text. The content types of readings are the content formats of CoAP.
#define WEFT_TEXT 0

// Content type of arbitrary bytes.
#define WEFT_RAW 42

// Content type of JSON.
#define WEFT_JSON 50

// Content type of CBOR.
#define WEFT_CBOR 60

// Content type of SenML in JSON.
#define WEFT_SENML_JSON 110

// Content type of SenML in CBOR.
#define WEFT_SENML_CBOR 112

// Length of a sealed reading without stream name and content. See `WEFT_SEALED_BYTES`.
#define WEFT_SEALED_BASE_BYTES 2523u

// Length of a registration.
#define WEFT_REGISTRATION_BYTES 3841u

// Bytes that a report has more than a plain reading.
#define WEFT_REPORT_BYTES 36u

// Length of an attachment, which precedes the sealed body in a transaction.
#define WEFT_ATTACHMENT_BYTES 104u

// Length of a record in flash.
#define WEFT_RECORD_BYTES 16u

// Length of a seed of ML-DSA-44 (FIPS 204).
#define WEFT_SEED_BYTES 32u

// Length of a public key of ML-DSA-44.
#define WEFT_PUBLIC_KEY_BYTES 1312u

// Length of a signature of ML-DSA-44.
#define WEFT_SIGNATURE_BYTES 2420u

// Size of the memory for a derived key.
#define WEFT_KEY_BYTES 4520u

// Room for the text of an address, with its zero byte.
#define WEFT_ADDRESS_TEXT_BYTES 65u

// A device, in `weft_device_size()` bytes of the caller's memory.
typedef struct weft_device weft_device;

// A derived key, in `WEFT_KEY_BYTES` of the caller's memory.
typedef struct weft_key weft_key;

// A search for a nonce, in `weft_work_size()` bytes of the caller's memory.
typedef struct weft_work weft_work;

// Functions of the firmware. They return 0 on success.
typedef struct weft_platform {
    // Passed to each function unchanged.
    void *context;
    // Reads the record in slot 0 or 1. One never written reads as all 0x00 or 0xff.
    int (*flash_read)(void *context, int slot, uint8_t record[WEFT_RECORD_BYTES]);
    // Erases and writes the record. Returns once it survives a power cut. One page per record.
    int (*flash_write)(void *context, int slot, const uint8_t record[WEFT_RECORD_BYTES]);
    // Milliseconds since 1970, or 0 while the time is not known. May be NULL.
    uint64_t (*clock_ms)(void *context);
    // Fills `count` unpredictable bytes. May be NULL: only `weft_seed_new` needs it.
    int (*random)(void *context, uint8_t *bytes, size_t count);
} weft_platform;

// Signer: `weft_key_public_key` and `weft_key_sign` with a key as the context,
// `weft_seed_public_key` and `weft_seed_sign` with a seed, or functions for a secure element. They
// return 0 on success.
typedef struct weft_signer {
    // Passed to each function unchanged.
    void *context;
    // Writes the public key, the same each time. Called when a device starts or registers.
    int (*public_key)(void *context, uint8_t public_key[WEFT_PUBLIC_KEY_BYTES]);
    // Signs with an empty context string, in the deterministic variant, so that a registration has
    // the same bytes each time. The message is a body id. The signature is not verified here.
    int (*sign)(void *context,
                const uint8_t message[32],
                uint8_t signature[WEFT_SIGNATURE_BYTES]);
} weft_signer;

// Description of a sealed body.
typedef struct weft_sealed {
    // Length of the sealed body.
    size_t bytes;
    // Length of the reading with its stream name. The work depends on it.
    size_t content_bytes;
    // Sequence of the body; 0 registers the device.
    uint64_t sequence;
    // Body id, which receipts contain.
    uint8_t body[32];
} weft_sealed;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Returns the meaning and next step of an error code. Static text: never NULL, never to be freed.
const char *weft_error_text(int error);

// Returns the version of the interface: major in the upper 16 bits, minor in the lower.
uint32_t weft_version(void);

// Creates a new seed. The seed is the private key: store it durably and keep it secret.
int weft_seed_new(const weft_platform *platform, uint8_t seed[WEFT_SEED_BYTES]);

// Writes the public key of the seed. Use as `public_key` of a `weft_signer`.
int weft_seed_public_key(void *seed, uint8_t public_key[WEFT_PUBLIC_KEY_BYTES]);

// Signs with the seed, and derives the key on the stack each time. Use as `sign` of a
// `weft_signer`.
int weft_seed_sign(void *seed,
                   const uint8_t message[32],
                   uint8_t signature[WEFT_SIGNATURE_BYTES]);

// Derives the key of the seed into `WEFT_KEY_BYTES` of memory. The key is as secret as the seed.
int weft_key_init(weft_key *key, size_t size, const uint8_t seed[WEFT_SEED_BYTES]);

// Writes the public key. Use as `public_key` of a `weft_signer`.
int weft_key_public_key(void *key, uint8_t public_key[WEFT_PUBLIC_KEY_BYTES]);

// Signs with the key. Use as `sign` of a `weft_signer`. `signature` holds secrets during the call.
int weft_key_sign(void *key,
                  const uint8_t message[32],
                  uint8_t signature[WEFT_SIGNATURE_BYTES]);

// Overwrites the key with zeros. Signing then fails with `WEFT_KEY`.
int weft_key_wipe(weft_key *key);

// Returns the size of the memory for a device.
size_t weft_device_size(void);

// Starts a device. `network`: the first 4 bytes of the genesis id. All arguments are copied, but
// the contexts of signer and platform must outlive the device.
int weft_device_init(weft_device *device,
                     size_t size,
                     const uint8_t network[4],
                     const weft_signer *signer,
                     const weft_platform *platform);

// After `weft_device_init`: signs for an existing account whose key was replaced by that of the
// signer, as after a sale. Such a device does not register, and each sealed reading is 32 bytes
// longer. `next`: above all sequences that the account has used, or 0 if the flash has kept them.
int weft_device_sign_for(weft_device *device, const uint8_t address[32], uint64_t next);

// Writes the address of the device, which is the id of its first key.
int weft_device_address(const weft_device *device, uint8_t address[32]);

// Writes the registration, with the same bytes each time. Send it until it is final.
int weft_device_register(const weft_device *device,
                         uint8_t *out,
                         size_t room,
                         weft_sealed *sealed);

// Seals a reading. Keep the bytes until they are delivered: they cannot be produced again.
int weft_device_seal(weft_device *device,
                     const char *stream,
                     size_t stream_bytes,
                     uint16_t content_type,
                     const void *reading,
                     size_t reading_bytes,
                     uint8_t *out,
                     size_t room,
                     weft_sealed *sealed);

// As `weft_device_seal`, for a reading that is also an event of the agreement with this id. The
// body is `WEFT_REPORT_BYTES` longer. `fuel`: at most 1,000,000, or 0 for the estimate of a
// gateway.
int weft_device_report(weft_device *device,
                       const uint8_t agreement[32],
                       uint32_t fuel,
                       const char *stream,
                       size_t stream_bytes,
                       uint16_t content_type,
                       const void *reading,
                       size_t reading_bytes,
                       uint8_t *out,
                       size_t room,
                       weft_sealed *sealed);

// Writes the bytes of an address such as `weft1...` or `tweft1...`.
int weft_address_parse(const char *text, size_t text_bytes, uint8_t address[32]);

// Writes an address as `weft1...`, or for a test network such as that of `weft dev` as
// `tweft1...`.
int weft_address_format(const uint8_t address[32],
                        int is_test_network,
                        char *text,
                        size_t room);

// Returns the size of the memory for a search. Only devices that talk to nodes directly need one.
size_t weft_work_size(void);

// Starts the search at the nonce `start`. `GET /v1/tips` of a node returns `parents`, `anchor` and
// `work_bits`.
int weft_work_init(weft_work *work,
                   size_t size,
                   const weft_sealed *sealed,
                   const uint8_t parents[64],
                   const uint8_t anchor[32],
                   uint8_t work_bits,
                   uint64_t start);

// Tries the next nonces. Returns `WEFT_OK` once one is found, `WEFT_AGAIN` before.
int weft_work_step(weft_work *work, uint32_t tries);

// Writes the attachment. Followed by the sealed body, it forms the transaction.
int weft_work_attach(const weft_work *work, uint8_t *out, size_t room);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* WEFT_CLIENT_H */
