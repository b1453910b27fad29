// Makes one read fail with EIO: read number FAILING_READ among those of the files with FAILING_PATH in their paths.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread64(int file, void *buffer, size_t count, off64_t offset) {
    static _Atomic int reads;
    char link[64], path[4096] = {0};
    sprintf(link, "/proc/self/fd/%d", file);
    int is_counted = readlink(link, path, sizeof path - 1) > 0 && strstr(path, getenv("FAILING_PATH"));
    if (is_counted && ++reads == atoi(getenv("FAILING_READ"))) {
        fprintf(stderr, "injected EIO\n");
        return errno = EIO, -1;
    }
    return syscall(SYS_pread64, file, buffer, count, offset);
}
