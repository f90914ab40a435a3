// Pairing of the tiny client: a device answers a claim or a presence check, and keeps its seed.
//
// A gateway delivers a request at dn/DEVICE/TOPIC, and the device answers at ctl/DEVICE/TOPIC. The
// rules of weft_client.h apply; docs/reference/tiny-payments.md has an example.

#ifndef WEFT_PAIRING_H
#define WEFT_PAIRING_H

// Generated from client/ffi/src by `sh client/c/headers.sh`. Do not edit.

#include "weft_client.h"

// The topic `claim`.
#define WEFT_PAIRING_CLAIM 0

// The topic `presence`.
#define WEFT_PAIRING_PRESENCE 1

// Error: the topic is unknown, or the request has another length than the topic needs.
#define WEFT_PAIRING_REQUEST -100

// Length of a buffer for each answer, to which the length of a batch proof is added.
#define WEFT_PAIRING_ANSWER_BYTES 3767u

// A pairing, in `weft_pairing_size()` bytes of the caller's memory.
typedef struct weft_pairing weft_pairing;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Returns the size of the memory for a pairing.
size_t weft_pairing_size(void);

// Creates a pairing that is not in pairing mode. `address`: NULL, or the account whose key was
// replaced by that of the signer. `batch`: NULL, or the encoded batch proof of the manufacturer.
// The batch proof and the context of the signer must outlive the pairing.
int weft_pairing_init(weft_pairing *pairing,
                      size_t size,
                      const weft_signer *signer,
                      const uint8_t address[32],
                      const uint8_t *batch,
                      size_t batch_bytes);

// Starts the pairing mode, which lasts 2 minutes and signs one request. Only an action of a person
// at the device, such as the press of a button, may call this function. `now_ms` may count from
// the start of the device, but must not wrap: extend a counter of 32 bits.
int weft_pairing_start(weft_pairing *pairing, uint64_t now_ms);

// Writes the answer to a request. An answer of one byte means "not in pairing mode".
int weft_pairing_handle_request(weft_pairing *pairing,
                                int topic,
                                const void *request,
                                size_t request_bytes,
                                uint64_t now_ms,
                                uint8_t *out,
                                size_t room,
                                size_t *written);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* WEFT_PAIRING_H */
