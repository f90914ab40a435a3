/* A clock that a test can move, for all processes that preload this library (Linux with glibc).
 *
 * The file $TEST_CLOCK holds two offsets in nanoseconds and a flag, which the test changes at any time.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>

#define NANOS_PER_SECOND 1000000000

struct offsets {
    /* Moves the system clock alone, as NTP does. */
    int64_t stepped;
    /* Moves all clocks: this time has passed. */
    int64_t passed;
    /* Unless it is 0, no time service vouches for the system clock. A file may end before it. */
    int64_t is_unsynchronised;
};

static const struct offsets no_offsets;
static const volatile struct offsets *offsets = &no_offsets;

__attribute__((constructor)) static void map_offsets(void)
{
    const char *path = getenv("TEST_CLOCK");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *mapped = mmap(NULL, sizeof no_offsets, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED)
        abort();
    close(file);
    offsets = mapped;
}

static struct timespec add(struct timespec time, int64_t nanos)
{
    int64_t sum = (int64_t)time.tv_sec * NANOS_PER_SECOND + time.tv_nsec + nanos;
    if (sum < 0)
        sum = 0;
    return (struct timespec){sum / NANOS_PER_SECOND, sum % NANOS_PER_SECOND};
}

int clock_gettime(clockid_t clock, struct timespec *time)
{
    static int (*real)(clockid_t, struct timespec *);
    if (!real)
        real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    if (!result && clock == CLOCK_REALTIME)
        *time = add(*time, offsets->passed + offsets->stepped);
    if (!result && (clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME))
        *time = add(*time, offsets->passed);
    return result;
}

/* OpenSSL reads the clock with these two, for time stamps and for certificates. */
int gettimeofday(struct timeval *time, void *zone)
{
    struct timespec now;
    int result = clock_gettime(CLOCK_REALTIME, &now);
    *time = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
    return result;
}

time_t time(time_t *copy)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (copy)
        *copy = now.tv_sec;
    return now.tv_sec;
}

/* The time service of this machine knows nothing of the moved clock. */
int adjtimex(struct timex *state)
{
    *state = (struct timex){.status = offsets->is_unsynchronised ? STA_UNSYNC : 0};
    return offsets->is_unsynchronised ? TIME_ERROR : TIME_OK;
}

/* Rust's timed waits give the kernel a deadline on the monotonic clock, which must be its own. */
long syscall(long number, ...)
{
    static long (*real)(long, ...);
    if (!real)
        real = dlsym(RTLD_NEXT, "syscall");
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++)
        arguments[i] = va_arg(list, long);
    va_end(list);
    struct timespec deadline;
    if (number == SYS_futex && (arguments[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && arguments[3]) {
        deadline = add(*(struct timespec *)arguments[3], -offsets->passed);
        arguments[3] = (long)&deadline;
    }
    return real(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4],
                arguments[5]);
}
