// Signs the temperature of an ESP32's chip each minute. No check builds this with the ESP32 core.
#include <WiFi.h>
#include <weft.h>

// Replace these lines by those of `weft device new attic`.
#define WEFT_HOST "192.168.1.10"
#define WEFT_PORT 4880
#define WEFT_DEVICE "attic"
#define WEFT_TOKEN "TOKEN"
#define WEFT_NETWORK {0x00, 0x00, 0x00, 0x00}

SET_LOOP_TASK_STACK_SIZE(WEFT_ESP32_STACK_BYTES);
const weft_gateway gateway = {WEFT_HOST, WEFT_PORT, WEFT_DEVICE, WEFT_TOKEN, WEFT_NETWORK, NULL};
weft_sensor sensor;

void setup() {
    Serial.begin(115200);
    WiFi.begin("WIFI NAME", "WIFI PASSWORD");
    while (const char *problem = weft_esp32_start(&sensor, &gateway)) {
        Serial.println(problem);
        delay(5000);
    }
    Serial.println(sensor.address);
    WiFi.waitForConnectResult(10000);
}

void loop() {
    String celsius(temperatureRead(), 1);
    int status = weft_sensor_record(&sensor, WEFT_DEVICE "/temp", celsius.c_str());
    if (status != WEFT_OK) Serial.println(weft_error_text(status));
    while ((status = weft_sensor_sync(&sensor)) > 0) delay(200);
    Serial.println(status == WEFT_OK ? "delivered" : weft_error_text(status));
    delay(60000);
}
