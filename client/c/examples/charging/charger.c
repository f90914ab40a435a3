/*
 * A charger that switches on once per payment. It trusts only the committee in its settings, and
 * has no key. The fourth word of the settings is the address that gets the payments.
 *
 * The emulated boards have no relay and cannot write their flash. So the charger posts each
 * decision to its stream `log`, and each proof brings the handovers since the first committee.
 */
#include "counter.h"
#include "ram_flash.h"
#include "settings.h"
#include "weft_payment.h"

#define PLUG "plug 1"
enum { PRICE = 1000, VALIDATORS_MAX = 4, PAUSE_MS = 500, JOURNAL_BYTES = 384 };

static uint64_t journal_memory[JOURNAL_BYTES / 8];
static weft_journal *const journal = (weft_journal *)journal_memory;
static weft_payment_verifier verifier;
static struct modem modem;
/* The parameters that select the next payment, and the offset of the piece in modem.body. */
static char cursor[sizeof modem.cursor];
static uint64_t last_commit;
static uint32_t epoch;
static size_t piece_offset;

/* Fetches the piece of the next proof that begins at this offset. Returns 0 on success. */
static int fetch_piece(size_t offset) {
    modem_begin(&modem, "GET /payments/");
    modem_put("?account=");
    modem_put_hex(verifier.account, sizeof verifier.account);
    modem_put("&trust=");
    modem_put_number(epoch);
    modem_put("&from_commit=");
    modem_put_number(last_commit);
    if (cursor[0]) modem_put("&after=");
    modem_put(cursor);
    modem_put_login(&modem);
    modem_put("\r\nRange: bytes=");
    modem_put_number(offset);
    modem_put("-");
    modem_put_number(offset + sizeof modem.body - 1);
    piece_offset = offset;
    return modem_end(&modem, NULL, 0) || modem.status != 206 || modem.body_bytes == 0;
}

static int read_proof(void *context, size_t offset, uint8_t *bytes, size_t count) {
    (void)context;
    for (; count > 0; count--, offset++) {
        if (offset - piece_offset >= modem.body_bytes && fetch_piece(offset)) return 1;
        *bytes++ = (uint8_t)modem.body[offset - piece_offset];
    }
    return 0;
}

static void log_text(const char *text) {
    size_t length = 0;
    while (text[length]) length++;
    modem_begin(&modem, "POST /up/");
    modem_put("/log");
    modem_put_login(&modem);
    modem_put("\r\nContent-Type: text/plain");
    modem_end(&modem, text, length);
}

static void handle_payment(const weft_payment *payment) {
    int is_for_plug = payment->reference_bytes == sizeof PLUG - 1 &&
                      __builtin_memcmp(payment->reference, PLUG, sizeof PLUG - 1) == 0;
    log_text(is_for_plug && payment->amount >= PRICE ? "on" : "wrong amount or reference");
    /* A product writes the new committee to its flash, and passes that copy from now on. */
    weft_payment_verifier next = {.committee = payment->committee,
                                  .committee_bytes = payment->committee_bytes};
    uint32_t next_epoch;
    if (weft_payment_epoch(&next, &next_epoch) == WEFT_OK && next_epoch > epoch)
        log_text("new committee");
}

static void check_next_payment(void) {
    weft_payment payment;
    static unsigned empty_polls;
    if (fetch_piece(0)) {
        /* The cursor can be damaged. Without one, the gateway begins at the last commit. */
        if (++empty_polls % 256 == 0) cursor[0] = 0;
        return;
    }
    int result = weft_payment_accept(journal, &verifier, modem.whole_bytes, &payment);
    /* Only a valid proof moves the cursor, so a damaged proof is fetched again. */
    if (result == WEFT_OK || result == WEFT_PAYMENT_REPEATED || result == WEFT_PAYMENT_REFUSED ||
        result == WEFT_PAYMENT_FOREIGN)
        __builtin_memcpy(cursor, modem.cursor, sizeof cursor);
    if (result == WEFT_OK) handle_payment(&payment);
    else log_text(weft_error_text(result));
}

int main(void) {
    static uint8_t memory[WEFT_HANDOVER_BYTES(VALIDATORS_MAX)];
    verifier.committee = settings.committee;
    verifier.committee_bytes = WEFT_COMMITTEE_BYTES(VALIDATORS_MAX);
    verifier.memory = memory;
    verifier.memory_bytes = sizeof memory;
    verifier.read = read_proof;
    modem.device = setting(1);
    modem.token = setting(2);

    int error = weft_address_parse(setting(3).start, setting(3).length, verifier.account) ||
                weft_payment_epoch(&verifier, &epoch) ||
                weft_journal_init(journal, sizeof journal_memory, &ram_flash);
    while (!error) {
        error = weft_payment_status(journal, NULL, &last_commit);
        check_next_payment();
        wait_ms(PAUSE_MS);
    }
    return error;
}
