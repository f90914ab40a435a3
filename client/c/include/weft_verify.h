// Offline verification for Weft devices: access rights and firmware releases, without a node.
//
// Build the library with `--features verify`. The functions use the memory of a weft_verifier, and
// no heap of the firmware. One check runs at a time in the whole program; a second one returns
// WEFT_BUSY. A check needs a large stack: docs/guide/tiny-client.md has the figures.
//
// On Cortex-M0 and RV32IMC, call the functions on one core only, and in privileged or machine mode.
//
// weft_error_text also describes the error codes here. A code never changes its meaning.

#ifndef WEFT_VERIFY_H
#define WEFT_VERIFY_H

// Generated from client/ffi/src by `sh client/c/headers.sh`. Do not edit.

#include "weft_client.h"

// Memory for the check of a proof, manifest or handover of input_bytes.
#define WEFT_VERIFY_BYTES(committee_bytes, input_bytes) \
    (WEFT_VERIFY_BASE_BYTES + 2 * (size_t)(committee_bytes) + 4 * (size_t)(input_bytes))

// The part of `WEFT_VERIFY_BYTES` that does not depend on the input.
#define WEFT_VERIFY_BASE_BYTES 16384u

// Another check is running.
#define WEFT_BUSY -20

// Committee, action or a text is invalid.
#define WEFT_ARGUMENT -21

// The trusted committee did not sign the input.
#define WEFT_INVALID -22

// The proof is older than `age_max_ms`, or `now_ms` is before 2024.
#define WEFT_STALE -23

// The proof lacks the Device of the target or of a receiver.
#define WEFT_WITHHELD -24

// The Grant or release is missing, expired, or of an earlier owner.
#define WEFT_VOID -25

// The Grant is for another device, account, action or scope.
#define WEFT_NOT_COVERED -26

// The device or the requester is disabled.
#define WEFT_DISABLED -27

// The manifest has no release of the trusted manufacturer.
#define WEFT_MANUFACTURER -28

// The release is for another model.
#define WEFT_MODEL -29

// The version is not higher than the installed one.
#define WEFT_NOT_NEWER -30

// The part is not the next one of the release.
#define WEFT_PART -31

// Action on a device: read a stream.
#define WEFT_ACTION_READ 1

// Action on a device: send a command.
#define WEFT_ACTION_COMMAND 2

// Action on a device: disable it.
#define WEFT_ACTION_DISABLE 4

// Action on a device: enable it, or replace its key.
#define WEFT_ACTION_MANAGE 8

// Length of each part of a firmware image but the last.
#define WEFT_PART_BYTES 65536u

// The check of a firmware image, in `weft_update_size()` bytes of the caller's memory.
typedef struct weft_update weft_update;

// Trust anchor, clock and memory of a check.
typedef struct weft_verifier {
    // `WEFT_VERIFY_BYTES` of memory, aligned to 8. Free for other uses between calls.
    void *memory;
    // Length of the memory, in bytes.
    size_t memory_bytes;
    // The trusted committee, from `weft firmware provision` or `weft_committee_advance`.
    const uint8_t *committee;
    // Length of the committee, in bytes.
    size_t committee_bytes;
    // Milliseconds since 1970. Without a clock: a timer, plus `time_ms` of the newest result or at
    // first the time of the firmware's build.
    uint64_t now_ms;
    // Maximum age of a proof: the longest time for which a revocation may stay unknown.
    uint64_t age_max_ms;
} weft_verifier;

// An action that an account requests on a device.
typedef struct weft_request {
    // Address of the device.
    uint8_t device[32];
    // Address of the requester.
    uint8_t requester[32];
    // Id of the last Grant of the chain; zero for the owner.
    uint8_t grant[32];
    // One of the constants `WEFT_ACTION_*`.
    uint16_t action;
    // Name of the stream or command; ends with a zero byte.
    const char *scope;
} weft_request;

// An allowed request.
typedef struct weft_access {
    // Ledger time of the proven state, in ms since 1970.
    uint64_t time_ms;
    // Id of the key that authenticates the requester; zero if the proof lacks its Device.
    uint8_t requester_key[32];
} weft_access;

// A release that the device may install if each part matches.
typedef struct weft_release {
    // Ledger time of the proven state, in ms since 1970.
    uint64_t time_ms;
    // Major, minor and patch number.
    uint32_t version[3];
    // Number of parts of the image.
    size_t parts;
} weft_release;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Verifies a handover, and writes the committee of its epoch to `out`, which must not overlap an
// input. `GET /v1/network/configs/EPOCH` has the handover. An old handover changes nothing.
int weft_committee_advance(const weft_verifier *verifier,
                           const uint8_t *handover,
                           size_t handover_bytes,
                           uint8_t *out,
                           size_t room,
                           size_t *written);

// Checks that a state proof allows the request. The caller authenticates the requester. The proof
// is the answer to `GET /v1/proofs/objects/grant/ID?device=ADDRESS`.
int weft_access_check(const weft_verifier *verifier,
                      const uint8_t *proof,
                      size_t proof_bytes,
                      const weft_request *request,
                      weft_access *access);

// Returns the size of the memory for an update.
size_t weft_update_size(void);

// Checks the release in a file of `weft firmware manifest`. `manufacturer` is an address as text,
// and `installed` is `MODEL/MAJOR.MINOR.PATCH`. The manifest must stay unchanged until the update
// ends.
int weft_update_init(weft_update *update,
                     size_t size,
                     const weft_verifier *verifier,
                     const uint8_t *manifest,
                     size_t manifest_bytes,
                     const char *manufacturer,
                     const char *installed,
                     weft_release *release);

// Checks the next part of the image. Returns `WEFT_AGAIN` while parts remain, and `WEFT_OK` after
// the last one: only then activate the image. After `WEFT_PART`, fetch the same part again.
int weft_update_part(weft_update *update, const uint8_t *part, size_t part_bytes);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* WEFT_VERIFY_H */
