/* A wall clock that can jump, for a real process, which loads this library with LD_PRELOAD. The monotonic clocks stay true.
 *
 * CLOCK_FILE names a file that holds a `struct offsets`. Only clock_gettime is replaced. RocksDB computes the deadlines of its
 * waits from gettimeofday, and the kernel compares those with the true time. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Seconds by which the clock is ahead. The harness writes `wanted`, and sees in `shown` that the process has read that time. */
static struct offsets {
    _Atomic int32_t wanted, shown;
} *offsets;

static int (*real)(clockid_t, struct timespec *);

__attribute__((constructor)) static void begin(void) {
    const char *path = getenv("CLOCK_FILE");
    int fd = path ? open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (fd < 0 || ftruncate(fd, sizeof *offsets) != 0) abort();
    offsets = mmap(nullptr, sizeof *offsets, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (offsets == MAP_FAILED) abort();
    close(fd);
    real = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    /* The constructor of another library may run before this one's. */
    if (!real) return syscall(SYS_clock_gettime, clock, time);
    int result = real(clock, time);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        int32_t seconds = offsets->wanted;
        time->tv_sec += seconds;
        if (offsets->shown != seconds) offsets->shown = seconds;
    }
    return result;
}
