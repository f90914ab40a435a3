/*
 * A sensor: key, journal and buffer in one structure, over the drivers of a board.
 *
 * The sensor creates its key at the first start, and keeps the seed in flash, without encryption.
 * src/weft_sensor.c has these functions. The rules of weft_client.h apply.
 */
#ifndef WEFT_SENSOR_H
#define WEFT_SENSOR_H

#include "weft_journal.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Drivers of a board. */
typedef struct weft_board {
    /* At least 5 pages: the first for the seed, the others for the journal. Other data is lost. */
    weft_journal_flash flash;
    /* Needs counter_ms. */
    weft_link link;
    /* Fills count unpredictable bytes, and returns 0 on success. Gets the context of the link. */
    int (*random)(void *context, uint8_t *bytes, size_t count);
} weft_board;

/* Memory of a sensor, about 10 kB. Make it static. */
typedef struct weft_sensor {
    weft_journal *journal; /* for the functions of weft_journal.h; NULL before the start */
    /* weft1..., for `weft device name NAME --signed-by ADDRESS` at a site. */
    char address[WEFT_ADDRESS_TEXT_BYTES];
    /* The other members are private. */
    weft_board board;
    uint64_t key_memory[WEFT_KEY_BYTES / 8];
    uint64_t journal_memory[WEFT_JOURNAL_BYTES / 8];
    uint8_t buffer[WEFT_JOURNAL_BUFFER_BYTES(96, 8)];
} weft_sensor;

/*
 * Opens key and journal, without a request. The board is copied, but its pointers must last.
 * A seed that is damaged or unreadable gives WEFT_FLASH. Erase all pages to get a new key.
 */
int weft_sensor_start(weft_sensor *sensor, const weft_board *board, const uint8_t network[4]);
/* Stores a text such as "21.4" with the present time, as weft_journal_record does. */
int weft_sensor_record(weft_sensor *sensor, const char *stream, const char *text);
/* Takes a step of weft_journal_sync. While the result is positive, call again after 200 ms. */
int weft_sensor_sync(weft_sensor *sensor);

#ifdef __cplusplus
}
#endif
#endif
