/* Signs a temperature each minute, and keeps it in flash until the ledger has it. */
#include <stdio.h>
#include <unistd.h>

#include "board.h"
#include "weft.h"

/* Replace these lines by those of `weft device new attic`. */
#define WEFT_HOST "192.168.1.10"
#define WEFT_PORT 4880
#define WEFT_DEVICE "attic"
#define WEFT_TOKEN "TOKEN"
#define WEFT_NETWORK {0x00, 0x00, 0x00, 0x00}

const weft_gateway gateway = {WEFT_HOST, WEFT_PORT, WEFT_DEVICE, WEFT_TOKEN, WEFT_NETWORK, NULL};
static weft_sensor sensor;

void app_main(void) {
    const char *problem;
    char celsius[16];
    board_start("WIFI NAME", "WIFI PASSWORD");
    for (; (problem = weft_esp32_start(&sensor, &gateway)); sleep(5)) puts(problem);
    puts(sensor.address);
    for (;; sleep(60)) {
        int status = WEFT_OK;
        if (!board_measure(celsius)) puts("the TMP102 does not answer: check its wires");
        else status = weft_sensor_record(&sensor, WEFT_DEVICE "/temp", celsius);
        if (status != WEFT_OK) puts(weft_error_text(status));
        while ((status = weft_sensor_sync(&sensor)) > 0) usleep(200000);
        puts(status == WEFT_OK ? "delivered" : weft_error_text(status));
    }
}
