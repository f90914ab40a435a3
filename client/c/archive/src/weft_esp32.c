/*
 * Drivers for the ESP32 family. Only this file of the library uses the SDK of a vendor.
 *
 * NOT COMPILED BY ANY CHECK, and not run on a board.
 */
#include "weft_esp32.h"

#ifdef ESP_PLATFORM
#include "soc/soc_caps.h"
#endif

#if defined(ESP_PLATFORM) && SOC_WIFI_SUPPORTED
#include <stdbool.h>
#include <stdio.h>
#include <strings.h>

#include "esp_http_client.h"
#include "esp_partition.h"
#include "esp_private/esp_clk.h"
#include "esp_random.h"
#include "esp_wifi.h"
#include "freertos/FreeRTOS.h"
#include "freertos/task.h"

enum { PAGE_BYTES = 4096, WAIT_SECONDS = 5, TIMEOUT_MS = 15000, FREE_STACK_BYTES_MIN = 13000 };

static int read_flash(void *partition, uint32_t offset, uint8_t *bytes, size_t count) {
    return esp_partition_read(partition, offset, bytes, count);
}

static int write_flash(void *partition, uint32_t offset, const uint8_t *bytes, size_t count) {
    return esp_partition_write(partition, offset, bytes, count);
}

static int erase_flash(void *partition, uint32_t offset) {
    return esp_partition_erase_range(partition, offset, PAGE_BYTES);
}

/* Without the radio, the generator is predictable. The query fails unless Wi-Fi has started. */
static int draw_random(void *context, uint8_t *bytes, size_t count) {
    int8_t power;
    (void)context;
    if (esp_wifi_get_max_tx_power(&power) != ESP_OK) return -1;
    esp_fill_random(bytes, count);
    return 0;
}

/* This counter runs during deep sleep, and SNTP does not move it. */
static uint64_t read_counter(void *context) {
    (void)context;
    return esp_clk_rtc_time() / 1000;
}

static esp_err_t keep_date(esp_http_client_event_t *event) {
    if (event->event_id == HTTP_EVENT_ON_HEADER && strcasecmp(event->header_key, "Date") == 0)
        snprintf(event->user_data, WEFT_DATE_BYTES, "%s", event->header_value);
    return ESP_OK;
}

static int exchange(esp_http_client_handle_t client, weft_link_request *request) {
    const int length = (int)request->body_bytes;
    if (esp_http_client_open(client, length) != ESP_OK) return -1;
    if (esp_http_client_write(client, (const char *)request->body, length) != length) return -1;
    if (esp_http_client_fetch_headers(client) < 0) return -1;
    int count = esp_http_client_read_response(client, request->answer, (int)request->answer_room);
    if (count < 0) return -1;
    request->answer_bytes = (size_t)count;
    return esp_http_client_get_status_code(client);
}

static int send_request(void *context, weft_link_request *request) {
    const weft_gateway *gateway = context;
    char url[384];
    char login[128];
    size_t url_bytes = snprintf(url, sizeof url, "%s://%s:%d%s", gateway->ca_pem ? "https" : "http",
                                gateway->host, gateway->port, request->path);
    size_t login_bytes = snprintf(login, sizeof login, "Bearer %s", gateway->token);
    if (url_bytes >= sizeof url || login_bytes >= sizeof login) return -1;
    const esp_http_client_config_t config = {
        .url = url,
        .cert_pem = gateway->ca_pem,
        .method = request->body ? HTTP_METHOD_POST : HTTP_METHOD_GET,
        .timeout_ms = TIMEOUT_MS,
        .event_handler = keep_date,
        .user_data = request->date,
    };
    esp_http_client_handle_t client = esp_http_client_init(&config);
    if (!client) return -1;
    int status = -1;
    if (esp_http_client_set_header(client, "Authorization", login) == ESP_OK)
        status = exchange(client, request);
    esp_http_client_cleanup(client);
    return status;
}

/* The mark counts bytes. A start lowers the mark, so a task stays approved. */
static bool has_stack(void) {
    static TaskHandle_t approved;
    TaskHandle_t task = xTaskGetCurrentTaskHandle();
    if (uxTaskGetStackHighWaterMark(task) >= FREE_STACK_BYTES_MIN) approved = task;
    return approved == task;
}

const char *weft_esp32_start(weft_sensor *sensor, const weft_gateway *gateway) {
    const esp_partition_t *partition =
        esp_partition_find_first(ESP_PARTITION_TYPE_DATA, ESP_PARTITION_SUBTYPE_ANY, "weft");
    if (!gateway || !gateway->host || !gateway->token) return weft_error_text(WEFT_NULL);
    if (!partition) return "no data partition is named weft: use partitions.csv of the example";
    if (partition->encrypted) return "the partition weft is encrypted: remove that flag";
    if (!has_stack())
        return "this task has too little stack to sign: give it WEFT_ESP32_STACK_BYTES";
    const weft_board board = {
        .flash = {(void *)partition, read_flash, write_flash, erase_flash,
                  .pages = partition->size / PAGE_BYTES, .page_bytes = PAGE_BYTES,
                  .write_bytes = 4},
        .link = {(void *)gateway, send_request, read_counter, gateway->device, WAIT_SECONDS},
        .random = draw_random,
    };
    int status = weft_sensor_start(sensor, &board, gateway->network);
    if (status == WEFT_RANDOM) return "no random source for the key: start Wi-Fi first";
    return status == WEFT_OK ? NULL : weft_error_text(status);
}
#elif defined(ESP_PLATFORM)
const char *weft_esp32_start(weft_sensor *sensor, const weft_gateway *gateway) {
    (void)sensor;
    (void)gateway;
    return "this chip has no Wi-Fi: pass your own drivers to weft_sensor_start";
}
#endif
