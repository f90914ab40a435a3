/* Writes the signatures of INPUTS messages, with a new key for each ten, to compare two builds. */
#include <string.h>
#include <unistd.h>

#include "weft_client.h"

static uint64_t key[WEFT_KEY_BYTES / 8];
static uint8_t message[32];
static uint8_t signature[WEFT_SIGNATURE_BYTES];
static char line[2 * WEFT_SIGNATURE_BYTES + 1];

int main(void) {
    for (int input = 0; input < INPUTS; input++) {
        /* Seed and message are parts of the previous signature. The seed is not aligned. */
        if (input % 10 == 0 && weft_key_init((weft_key *)key, sizeof key, signature + 33)) return 1;
        memcpy(message, signature, sizeof message);
        if (weft_key_sign(key, message, signature) != WEFT_OK) return 1;
        for (size_t i = 0; i < 2 * sizeof signature; i++)
            line[i] = "0123456789abcdef"[signature[i / 2] >> (i % 2 ? 0 : 4) & 15];
        line[sizeof line - 1] = '\n';
        if (write(STDOUT_FILENO, line, sizeof line) != sizeof line) return 1;
    }
    return 0;
}
