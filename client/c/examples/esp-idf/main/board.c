/* NOT COMPILED BY ANY CHECK, and not run on a board. */
#include "board.h"

#include <stdio.h>
#include <string.h>

#include "driver/i2c_master.h"
#include "esp_event.h"
#include "esp_netif.h"
#include "esp_wifi.h"
#include "nvs_flash.h"

static i2c_master_dev_handle_t tmp102;

static void handle_wifi(void *context, esp_event_base_t base, int32_t event, void *data) {
    if (event == WIFI_EVENT_STA_START || event == WIFI_EVENT_STA_DISCONNECTED) esp_wifi_connect();
}

static void start_wifi(const char *name, const char *password) {
    wifi_init_config_t driver = WIFI_INIT_CONFIG_DEFAULT();
    wifi_config_t login = {0};
    memcpy(login.sta.ssid, name, strnlen(name, sizeof login.sta.ssid));
    memcpy(login.sta.password, password, strnlen(password, sizeof login.sta.password));
    /* An earlier firmware can have left another layout. */
    if (nvs_flash_init() != ESP_OK) ESP_ERROR_CHECK(nvs_flash_erase());
    ESP_ERROR_CHECK(nvs_flash_init());
    ESP_ERROR_CHECK(esp_netif_init());
    ESP_ERROR_CHECK(esp_event_loop_create_default());
    esp_netif_create_default_wifi_sta();
    ESP_ERROR_CHECK(esp_wifi_init(&driver));
    ESP_ERROR_CHECK(esp_event_handler_register(WIFI_EVENT, ESP_EVENT_ANY_ID, handle_wifi, NULL));
    ESP_ERROR_CHECK(esp_wifi_set_mode(WIFI_MODE_STA));
    ESP_ERROR_CHECK(esp_wifi_set_config(WIFI_IF_STA, &login));
    ESP_ERROR_CHECK(esp_wifi_start());
}

void board_start(const char *wifi_name, const char *wifi_password) {
    const i2c_master_bus_config_t pins = {
        .sda_io_num = 4,
        .scl_io_num = 5,
        .clk_source = I2C_CLK_SRC_DEFAULT,
        .flags.enable_internal_pullup = true,
    };
    const i2c_device_config_t chip = {.device_address = 0x48, .scl_speed_hz = 100000};
    i2c_master_bus_handle_t bus;
    ESP_ERROR_CHECK(i2c_new_master_bus(&pins, &bus));
    ESP_ERROR_CHECK(i2c_master_bus_add_device(bus, &chip, &tmp102));
    start_wifi(wifi_name, wifi_password);
}

bool board_measure(char celsius[16]) {
    uint8_t bytes[2];
    if (i2c_master_receive(tmp102, bytes, sizeof bytes, 100) != ESP_OK) return false;
    return snprintf(celsius, 16, "%.1f", (int16_t)(bytes[0] << 8 | bytes[1]) / 256.0) > 0;
}
