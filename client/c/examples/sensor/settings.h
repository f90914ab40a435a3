/* The flash that the factory writes. */
#ifndef SETTINGS_H
#define SETTINGS_H

#include "modem.h"
#include "weft_client.h"

extern const struct settings {
    uint8_t seed[WEFT_SEED_BYTES];
    /*
     * The network as 8 hexadecimal digits, the device's name, its token, and the further words of
     * each firmware, between spaces.
     */
    char line[256];
    /* The file of `weft firmware provision`, for a firmware that verifies payments. */
    uint8_t committee[];
} settings;

/* The first words of the line, for a sensor. */
struct identity {
    uint8_t network[4];
    struct modem modem;
    char device[49];
    char stream[64]; /* DEVICE/temp, so that two sensors never share a stream */
    size_t stream_bytes;
};

/* Fills an identity that is all zero. Returns 0 on success. */
int read_identity(struct identity *identity);
/* Returns the word of the line with this index. A missing word is empty. */
struct text setting(int index);
/* Decodes exactly so many bytes. Returns 0 on success. */
int parse_hex(struct text digits, uint8_t *bytes, size_t count);

#endif
