// Payments of the tiny client: a device pays an account, and verifies payments to its own account.
//
// The journal has the state of both sides, so the device may lose power at each point. The rules of
// weft_client.h apply; docs/reference/tiny-payments.md has an example and the limits.
//
// The comment of an error code begins with its kind:
//
//   No service   The proof is valid, and its transfer gives no right to a service. Continue with
//                the next one.
//   Not proven   The proof shows nothing. Fetch the same one again later.
//   Not sealed   The order is not sealed.
//   Not paid     The order took no effect and never will. Another try needs a higher number.

#ifndef WEFT_PAYMENT_H
#define WEFT_PAYMENT_H

// Generated from client/ffi/src by `sh client/c/headers.sh`. Do not edit.

#include "weft_journal.h"

// Longest committee of so many validators, and the memory for handovers to such committees.
#define WEFT_COMMITTEE_BYTES(validators) \
    (WEFT_COMMITTEE_BASE_BYTES + (size_t)(validators) * WEFT_COMMITTEE_VALIDATOR_BYTES)
#define WEFT_HANDOVER_BYTES(validators) (2 * WEFT_COMMITTEE_BYTES(validators))

// No service: this payment or a later one is accepted already.
#define WEFT_PAYMENT_REPEATED -80

// No service: the ledger has refused the transfer.
#define WEFT_PAYMENT_REFUSED -81

// No service: the transfer pays another account.
#define WEFT_PAYMENT_FOREIGN -82

// Not proven: the transfer names another network.
#define WEFT_PAYMENT_NETWORK -83

// Not proven: the proof is damaged or forged, or has no transfer.
#define WEFT_PAYMENT_INVALID -84

// Not proven: the trusted committee did not sign the proof.
#define WEFT_PAYMENT_UNTRUSTED -85

// Not proven: the next committee does not fit into the memory.
#define WEFT_PAYMENT_HANDOVER -86

// Not proven: the trusted committee is damaged.
#define WEFT_PAYMENT_COMMITTEE -87

// Not proven: the function `read` has failed.
#define WEFT_PAYMENT_READ -88

// Not sealed: the amount is 0, or the reference is too long.
#define WEFT_PAYMENT_ORDER -90

// Not sealed: the number is 0, or lower than the last one.
#define WEFT_PAYMENT_NUMBER -91

// Not sealed: the device is not registered. Deliver the next message of the journal first.
#define WEFT_PAYMENT_UNREGISTERED -92

// Not paid: the balance is too low.
#define WEFT_PAYMENT_INSUFFICIENT -93

// Not paid: the receiver is retired, or is new and gets too little.
#define WEFT_PAYMENT_RECEIVER -94

// Not paid: the order has expired.
#define WEFT_PAYMENT_EXPIRED -95

// The sequence is used, perhaps by this order. Only the history of the account tells.
#define WEFT_PAYMENT_UNKNOWN -96

// Length of a buffer for each transfer, with the longest reference and a replaced key.
#define WEFT_PAYMENT_SEALED_BYTES 2658u

// Longest reference of a payment, in bytes.
#define WEFT_PAYMENT_REFERENCE_BYTES_MAX 64u

// Longest committee without its validators, in bytes.
#define WEFT_COMMITTEE_BASE_BYTES 682u

// Bytes of a committee per validator.
#define WEFT_COMMITTEE_VALIDATOR_BYTES 1317u

// A payment that the device makes.
typedef struct weft_payment_order {
    // Ascends from 1. Each number pays at most once.
    uint64_t number;
    // The receiving account; see `weft_address_parse`.
    uint8_t to[32];
    // The amount in base units, above 0.
    uint64_t amount;
    // The reference, whose meaning payer and receiver agree on. May be NULL.
    const void *reference;
    // Length of the reference: at most `WEFT_PAYMENT_REFERENCE_BYTES_MAX`.
    size_t reference_bytes;
    // Ledger time from which the order cannot take effect; 0 = never.
    uint64_t expires_ms;
} weft_payment_order;

// All that a device needs to verify payments. It needs no key.
typedef struct weft_payment_verifier {
    // The file of `weft firmware provision`; further bytes may follow.
    const uint8_t *committee;
    // Length of the committee or of its flash, in bytes.
    size_t committee_bytes;
    // The account that is paid.
    uint8_t account[32];
    // `WEFT_HANDOVER_BYTES` of memory, apart from `committee`. NULL: no handovers.
    void *memory;
    // Length of the memory, in bytes.
    size_t memory_bytes;
    // Passed to `read` unchanged.
    void *context;
    // Reads bytes of the proof, each once and in order. Returns 0 on success. May wait.
    int (*read)(void *context, size_t offset, uint8_t *bytes, size_t count);
} weft_payment_verifier;

// A transfer to the account that the ledger has applied.
typedef struct weft_payment {
    // The account that has paid.
    uint8_t payer[32];
    // Id of the transfer.
    uint8_t body[32];
    // Sum of the outputs to the account.
    uint64_t amount;
    // Ledger time of the transfer, in ms since 1970.
    uint64_t time_ms;
    // The reference.
    uint8_t reference[WEFT_PAYMENT_REFERENCE_BYTES_MAX];
    // Length of the reference, in bytes.
    size_t reference_bytes;
    // NULL, or a later committee in the memory: store and use a copy.
    const uint8_t *committee;
    // Length of that committee, in bytes.
    size_t committee_bytes;
} weft_payment;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Writes the transfer of an order, which is posted like a message of the journal. The same order
// gives the same bytes, also after a restart, until an order with a higher number is sealed. Of
// different orders with one number, at most one takes effect. Needs `weft_journal_set_sender`.
int weft_payment_seal(weft_journal *journal,
                      const weft_payment_order *order,
                      uint8_t *out,
                      size_t room,
                      weft_sealed *sealed);

// As `weft_journal_handle_answer`, for the last sealed order. `WEFT_OK`: the order has paid. After
// each result with the prefix `WEFT_JOURNAL_`, the order can still take effect: send it again
// later.
int weft_payment_handle_answer(weft_journal *journal,
                               const weft_payment_order *order,
                               const void *answer,
                               size_t answer_bytes,
                               uint64_t *number);

// Writes the number of the last sealed order, and the commit of the last accepted payment. Each is
// 0 before the first one, and each pointer may be NULL.
int weft_payment_status(const weft_journal *journal, uint64_t *last_order, uint64_t *last_commit);

// Checks the trusted committee, and writes its epoch, for the parameter `trust` of a request.
int weft_payment_epoch(const weft_payment_verifier *verifier, uint32_t *epoch);

// Verifies a proof, and stores in the journal that its payment is accepted. `WEFT_OK` is returned
// at most once per payment. The firmware then checks amount and reference, and acts. `payment` is
// also written with `WEFT_PAYMENT_REPEATED`. The call needs up to 13 kB of stack.
int weft_payment_accept(weft_journal *journal,
                        const weft_payment_verifier *verifier,
                        size_t proof_bytes,
                        weft_payment *payment);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* WEFT_PAYMENT_H */
