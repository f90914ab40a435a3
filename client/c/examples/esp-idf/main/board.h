/* Wi-Fi, and a TMP102 with SDA at GPIO 4 and SCL at GPIO 5. */
#ifndef BOARD_H
#define BOARD_H

#include <stdbool.h>

/* Starts both. Wi-Fi connects and reconnects in the background. */
void board_start(const char *wifi_name, const char *wifi_password);
/* Writes degrees Celsius as text. Returns false if the TMP102 does not answer. */
bool board_measure(char celsius[16]);

#endif
