#include "thermometer.h"

#include "modem.h"

size_t measure(char out[TEMPERATURE_BYTES]) {
    static uint32_t count;
    uint32_t tenths = 200 + count++ % 100;
    size_t length = format_number(tenths / 10, out);
    out[length++] = '.';
    return length + format_number(tenths % 10, out + length);
}
