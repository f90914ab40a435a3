/* Flash for the journal in RAM, because the emulated boards keep no flash. It outlasts a reset. */
#ifndef RAM_FLASH_H
#define RAM_FLASH_H

#include "weft_journal.h"

/* Has room for at least 170 readings of 4 bytes, unless PAGES is defined. */
extern const weft_journal_flash ram_flash;

#endif
