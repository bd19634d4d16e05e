/* A disk that hangs, for a real process: LD_PRELOADed, it holds every fsync and fdatasync while a file exists.
 *
 * Environment:
 *   HANG_SWITCH  that file. Each call that is held appends a byte to it: the harness sees that the fault has struck. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { POLL_US = 2000 };

static const char *path;

__attribute__((constructor)) static void begin(void) { path = getenv("HANG_SWITCH"); }

static void hold(void) {
    int fd = path ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (fd < 0) return;
    if (write(fd, ".", 1) != 1) abort();
    close(fd);
    while (access(path, F_OK) == 0) usleep(POLL_US);
}

int fsync(int fd) {
    hold();
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    hold();
    return syscall(SYS_fdatasync, fd);
}
