/* The four functions that a C compiler expects of a firmware without a C library. */
#include <stddef.h>
#include <stdint.h>

void *memcpy(void *to, const void *from, size_t count) {
    for (size_t i = 0; i < count; i++) ((uint8_t *)to)[i] = ((const uint8_t *)from)[i];
    return to;
}

void *memmove(void *to, const void *from, size_t count) {
    uint8_t *target = to;
    const uint8_t *source = from;
    if ((uintptr_t)to < (uintptr_t)from)
        while (count--) *target++ = *source++;
    else
        while (count--) target[count] = source[count];
    return to;
}

void *memset(void *to, int byte, size_t count) {
    while (count--) ((uint8_t *)to)[count] = (uint8_t)byte;
    return to;
}

int memcmp(const void *left, const void *right, size_t count) {
    int difference = 0;
    for (size_t i = 0; i < count && difference == 0; i++)
        difference = ((const uint8_t *)left)[i] - ((const uint8_t *)right)[i];
    return difference;
}
