/* Firmware that only starts, registers and seals. figures.py measures its flash. */
#include "board.h"
#include "weft_client.h"

extern const uint8_t settings[];

static uint8_t records[2][WEFT_RECORD_BYTES], out[WEFT_REGISTRATION_BYTES];
static uint64_t key[WEFT_KEY_BYTES / 8], memory[32];

static int flash_read(void *context, int slot, uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context;
    __builtin_memcpy(record, records[slot], WEFT_RECORD_BYTES);
    return 0;
}

static int flash_write(void *context, int slot, const uint8_t record[WEFT_RECORD_BYTES]) {
    (void)context;
    __builtin_memcpy(records[slot], record, WEFT_RECORD_BYTES);
    return 0;
}

int main(void) {
    const uint8_t *network = settings + WEFT_SEED_BYTES;
    weft_signer signer = {key, weft_key_public_key, weft_key_sign};
    weft_platform platform = {NULL, flash_read, flash_write, NULL, NULL};
    weft_sealed sealed;
    weft_device *device = (weft_device *)memory;
    int error = weft_key_init((weft_key *)key, sizeof key, settings) ||
                weft_device_init(device, sizeof memory, network, &signer, &platform) ||
                weft_device_register(device, out, sizeof out, &sealed);
    while (!error) {
        for (size_t i = 0; i < sealed.bytes; i++) board_put(out[i]);
        error = weft_device_seal(device, "temp", 4, WEFT_TEXT, "21.4", 4, out, sizeof out, &sealed);
    }
    return error;
}
