/* Disk faults for a real process, which loads this library with LD_PRELOAD.
 *
 * DISK_DIR is the data directory, as an absolute path without links. A fault lasts while its switch, a file, exists:
 *   DISK_DIR.hangs  Every fsync and fdatasync waits.
 *   DISK_DIR.low    The file system reports no free space, but writes succeed.
 *   DISK_DIR.full   It reports no free space, and no file in the directory can grow.
 * Each call that meets a fault appends a byte to the switch, so the harness sees that the fault has struck. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { POLL_US = 2000, AT_POSITION = -1 };

static char dir[PATH_MAX], hangs[PATH_MAX], low[PATH_MAX], full[PATH_MAX];

__attribute__((constructor)) static void begin(void) {
    const char *path = getenv("DISK_DIR");
    if (!path) abort();
    snprintf(dir, PATH_MAX, "%s/", path);
    snprintf(hangs, PATH_MAX, "%s.hangs", path);
    snprintf(low, PATH_MAX, "%s.low", path);
    snprintf(full, PATH_MAX, "%s.full", path);
}

static int strikes(const char *fault) {
    int fd = open(fault, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (fd < 0) return 0;
    if (syscall(SYS_write, fd, ".", 1) != 1) abort();
    close(fd);
    return 1;
}

static void hold(void) {
    if (!strikes(hangs)) return;
    while (access(hangs, F_OK) == 0) usleep(POLL_US);
}

int fsync(int fd) {
    hold();
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    hold();
    return syscall(SYS_fdatasync, fd);
}

static int is_in_dir(int fd) {
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, PATH_MAX - 1) > 0 && strncmp(path, dir, strlen(dir)) == 0;
}

/* Sets errno if it returns true. */
static int lacks_space(int fd, off_t at, off_t length) {
    struct stat file;
    if (fstat(fd, &file) != 0 || !S_ISREG(file.st_mode) || access(full, F_OK) != 0) return 0;
    if (at == AT_POSITION) at = fcntl(fd, F_GETFL) & O_APPEND ? file.st_size : lseek(fd, 0, SEEK_CUR);
    if (at + length <= file.st_size || !is_in_dir(fd) || !strikes(full)) return 0;
    errno = ENOSPC;
    return 1;
}

ssize_t write(int fd, const void *bytes, size_t length) {
    return lacks_space(fd, AT_POSITION, length) ? -1 : syscall(SYS_write, fd, bytes, length);
}

ssize_t pwrite(int fd, const void *bytes, size_t length, off_t at) {
    return lacks_space(fd, at, length) ? -1 : syscall(SYS_pwrite64, fd, bytes, length, at);
}

int fallocate(int fd, int mode, off_t at, off_t length) {
    if (!(mode & FALLOC_FL_PUNCH_HOLE) && lacks_space(fd, at, length)) return -1;
    return syscall(SYS_fallocate, fd, mode, at, length);
}

int statvfs(const char *path, struct statvfs *found) {
    int (*real)(const char *, struct statvfs *) = dlsym(RTLD_NEXT, "statvfs");
    int result = real(path, found);
    if (result == 0 && (strikes(low) || strikes(full))) found->f_bfree = found->f_bavail = 0;
    return result;
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off_t at) { return pwrite(fd, bytes, length, at); }
int fallocate64(int fd, int mode, off_t at, off_t length) { return fallocate(fd, mode, at, length); }
int statvfs64(const char *path, struct statvfs64 *found) { return statvfs(path, (struct statvfs *)found); }
