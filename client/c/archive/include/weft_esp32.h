/* A sensor on an ESP32 with Wi-Fi, for ESP-IDF 5 and for version 3 of its Arduino core. */
#ifndef WEFT_ESP32_H
#define WEFT_ESP32_H

#include "weft_sensor.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Stack for the task that uses the sensor, with room for TLS. */
#define WEFT_ESP32_STACK_BYTES 24576

/* The values that `weft device new NAME` prints. */
typedef struct weft_gateway {
    const char *host;
    int port;
    const char *device;
    const char *token;
    uint8_t network[4];
    const char *ca_pem; /* certificate authority for HTTPS; NULL for HTTP in a trusted network */
} weft_gateway;

/*
 * Starts a sensor in the data partition named weft. Returns NULL, or a static text with the cause
 * and the next step. At the first start, Wi-Fi must be on, though not connected, because the key
 * comes from the noise of the radio. gateway must outlive the sensor.
 */
const char *weft_esp32_start(weft_sensor *sensor, const weft_gateway *gateway);

#ifdef __cplusplus
}
#endif
#endif
