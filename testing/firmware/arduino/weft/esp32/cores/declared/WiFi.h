// Declares the names of the library WiFi that the example uses.
#pragma once

extern struct Station {
    void begin(const char *name, const char *password);
    void waitForConnectResult(unsigned long timeout_ms);
} WiFi;
