#include "ram_flash.h"

#ifndef PAGES
#define PAGES 9
#endif
enum { PAGE_BYTES = 512, WRITE_BYTES = 4 };

/* Zeros are no journal, so the journal erases each page before its first use. */
#if !__STDC_HOSTED__
__attribute__((section(".noinit")))
#endif
static uint8_t pages[PAGES * PAGE_BYTES];

static int read_bytes(void *context, uint32_t offset, uint8_t *bytes, size_t count) {
    (void)context;
    __builtin_memcpy(bytes, pages + offset, count);
    return 0;
}

/* As in NOR flash, a write only clears bits. */
static int write_bytes(void *context, uint32_t offset, const uint8_t *bytes, size_t count) {
    (void)context;
    for (size_t i = 0; i < count; i++) pages[offset + i] &= bytes[i];
    return 0;
}

static int erase_page(void *context, uint32_t offset) {
    (void)context;
    __builtin_memset(pages + offset, 0xff, PAGE_BYTES);
    return 0;
}

const weft_journal_flash ram_flash = {
    NULL, read_bytes, write_bytes, erase_page, PAGES, PAGE_BYTES, WRITE_BYTES,
};
