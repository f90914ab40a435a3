// Declares the names of the ESP32 core that the example uses.
#pragma once

#define SET_LOOP_TASK_STACK_SIZE(bytes) static_assert(bytes > 0)

struct String {
    String(float value, unsigned decimals);
    const char *c_str() const;
};

extern struct SerialPort {
    void begin(unsigned long baud);
    void println(const char *text);
} Serial;

void delay(unsigned long ms);
float temperatureRead();
