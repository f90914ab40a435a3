/*
 * A car that pays a charger at each of three stops, and that its first owner can claim. The fourth
 * word of the settings is the address of the charger.
 *
 * The number of a stop is the number of its order. After a restart the car repeats its last order,
 * which pays nothing more. The emulated boards have no button, so switching the car on starts the
 * pairing mode.
 */
#include "counter.h"
#include "ram_flash.h"
#include "settings.h"
#include "weft_pairing.h"
#include "weft_payment.h"

enum { STOPS = 3, PRICE = 1000, PAUSE_MS = 300, POLLS_MAX = 50 };
enum { JOURNAL_BYTES = 384, PAIRING_BYTES = 192 };

static uint64_t journal_memory[JOURNAL_BYTES / 8], pairing_memory[PAIRING_BYTES / 8];
static weft_journal *const journal = (weft_journal *)journal_memory;
static weft_pairing *const pairing = (weft_pairing *)pairing_memory;
static struct modem modem;
/* The registration is longer than a transfer and than an answer to a claim. */
static uint8_t message[WEFT_REGISTRATION_BYTES];

/* Posts a message of the journal, or the transfer of an order, and returns its final result. */
static int deliver(const weft_sealed *sealed, const weft_payment_order *order) {
    if (modem_post(&modem, message, sealed->bytes)) return WEFT_JOURNAL_ANSWER;
    for (int polls = 0;; polls++) {
        uint64_t number;
        size_t bytes = modem.body_bytes;
        int result = order ? weft_payment_handle_answer(journal, order, modem.body, bytes, &number)
                           : weft_journal_handle_answer(journal, modem.body, bytes, &number);
        if (result != WEFT_JOURNAL_PENDING || polls == POLLS_MAX) return result;
        wait_ms(PAUSE_MS);
        if (modem_get_receipt(&modem, number)) return WEFT_JOURNAL_ANSWER;
    }
}

/* Returns whether the order has ended. Otherwise it can still pay, and must keep its number. */
static int try_order(const weft_payment_order *order) {
    weft_sealed sealed;
    int result = weft_payment_seal(journal, order, message, sizeof message, &sealed);
    if (result == WEFT_OK) result = deliver(&sealed, order);
    if (result == WEFT_PAYMENT_UNREGISTERED &&
        weft_journal_next_message(journal, message, sizeof message, &sealed) == WEFT_OK)
        deliver(&sealed, NULL);
    /* A product shows these results to its driver. */
    return result == WEFT_OK || result == WEFT_PAYMENT_INSUFFICIENT ||
           result == WEFT_PAYMENT_RECEIVER || result == WEFT_PAYMENT_UNKNOWN;
}

/* Fetches a waiting request of this topic, and answers it. */
static void answer(int topic, const char *path) {
    size_t bytes;
    modem_begin(&modem, "DELETE /dn/");
    modem_put(path);
    modem_put_login(&modem);
    if (modem_end(&modem, NULL, 0) || modem.status != 200) return;
    if (weft_pairing_handle_request(pairing, topic, modem.body, modem.body_bytes, counter_ms(),
                                    message, sizeof message, &bytes))
        return;
    modem_begin(&modem, "POST /ctl/");
    modem_put(path);
    modem_put_login(&modem);
    modem_end(&modem, message, bytes);
}

int main(void) {
    static uint64_t key_memory[WEFT_KEY_BYTES / 8];
    weft_key *key = (weft_key *)key_memory;
    weft_signer signer = {key, weft_key_public_key, weft_key_sign};
    weft_payment_order order = {.amount = PRICE, .reference = "plug 1", .reference_bytes = 6};
    uint8_t network[4] = {0};
    modem.device = setting(1);
    modem.token = setting(2);

    int error = parse_hex(setting(0), network, sizeof network) ||
                weft_address_parse(setting(3).start, setting(3).length, order.to) ||
                weft_journal_init(journal, sizeof journal_memory, &ram_flash) ||
                weft_key_init(key, sizeof key_memory, settings.seed) ||
                weft_journal_set_sender(journal, network, &signer, NULL) ||
                weft_payment_status(journal, &order.number, NULL) ||
                weft_pairing_init(pairing, sizeof pairing_memory, &signer, NULL, NULL, 0) ||
                weft_pairing_start(pairing, counter_ms());
    if (order.number == 0) order.number = 1;
    while (!error) {
        if (order.number <= STOPS && try_order(&order)) order.number++;
        answer(WEFT_PAIRING_CLAIM, "/claim");
        answer(WEFT_PAIRING_PRESENCE, "/presence");
        wait_ms(PAUSE_MS);
    }
    weft_key_wipe(key);
    return error;
}
