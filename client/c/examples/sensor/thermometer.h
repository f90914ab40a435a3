/* The emulated boards have no thermometer, so this one counts from 20.0 to 29.9. */
#ifndef THERMOMETER_H
#define THERMOMETER_H

#include <stddef.h>

enum { TEMPERATURE_BYTES = 4 };

/* Writes the temperature as text, and returns its length. */
size_t measure(char out[TEMPERATURE_BYTES]);

#endif
