/* All functions of the tiny client of Weft, for the built libraries and for the portable C. */
#ifndef WEFT_H
#define WEFT_H

#include "weft_pairing.h"
#include "weft_payment.h"
#include "weft_sensor.h"

#ifdef ESP_PLATFORM
#include "weft_esp32.h"
#endif

#endif
