#include "settings.h"

struct text setting(int index) {
    struct text word = {settings.line, 0};
    for (size_t i = 0; i < sizeof settings.line; i++) {
        char next = settings.line[i];
        if (next > ' ' && next <= '~') word.length++;
        else if (index-- > 0) word = (struct text){settings.line + i + 1, 0};
        else return word;
    }
    return (struct text){settings.line, 0};
}

int parse_hex(struct text digits, uint8_t *bytes, size_t count) {
    if (digits.length != 2 * count) return 1;
    for (size_t i = 0; i < digits.length; i++) {
        char digit = digits.start[i];
        int is_letter = digit >= 'a' && digit <= 'f';
        if (!is_letter && (digit < '0' || digit > '9')) return 1;
        bytes[i / 2] = (uint8_t)(bytes[i / 2] << 4 | (digit - (is_letter ? 'a' - 10 : '0')));
    }
    return 0;
}

int read_identity(struct identity *identity) {
    static const char quantity[] = "/temp";
    struct text device = setting(1);
    if (device.length >= sizeof identity->device) return 1;
    identity->modem.device = device;
    identity->modem.token = setting(2);
    __builtin_memcpy(identity->device, device.start, device.length);
    __builtin_memcpy(identity->stream, device.start, device.length);
    __builtin_memcpy(identity->stream + device.length, quantity, sizeof quantity);
    identity->stream_bytes = device.length + sizeof quantity - 1;
    return parse_hex(setting(0), identity->network, sizeof identity->network);
}
