/*
 * Clock and power supply for the unchanged example journal.c, which the linker connects by --wrap.
 *
 *   CLOCK_S   the time of the board, in seconds
 *   CUT_AT    the power fails at this write to the flash or read of an answer, counted from 1
 */
#include <stdlib.h>
#include <sys/time.h>
#include <unistd.h>

enum { POWER_CUT = 9 };

ssize_t __real_pwrite(int file, const void *bytes, size_t count, off_t offset);
ssize_t __real_read(int file, void *bytes, size_t count);

static int loses_power(void) {
    static long operations;
    return ++operations == atol(getenv("CUT_AT"));
}

ssize_t __wrap_pwrite(int file, const void *bytes, size_t count, off_t offset) {
    if (!loses_power()) return __real_pwrite(file, bytes, count, offset);
    __real_pwrite(file, bytes, count / 2, offset);
    _exit(POWER_CUT);
}

/* The site has the message by then, and the board never learns of that. */
ssize_t __wrap_read(int file, void *bytes, size_t count) {
    ssize_t got = __real_read(file, bytes, count);
    if (loses_power()) _exit(POWER_CUT);
    return got;
}

int __wrap_gettimeofday(struct timeval *now, void *zone) {
    (void)zone;
    *now = (struct timeval){.tv_sec = atol(getenv("CLOCK_S"))};
    return 0;
}
