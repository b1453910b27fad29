// Makes every path with `/share/` in it behave as a network share does. SHARE_MODE, in octal, is the mode of all its files,
// and cannot be changed. Without it, the share is a mounted object store: it has no links and shortens no file.
// SHARE_RULE adds one rule about folders: that of `nfs`, `smb` or `gcsfuse`.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int has_fixed_mode(const char *path) { return getenv("SHARE_MODE") && strstr(path, "/share/"); }
static int is_object_store(const char *path) { return !getenv("SHARE_MODE") && strstr(path, "/share/"); }
static int mode_for(const char *path, int mode) { return has_fixed_mode(path) ? strtol(getenv("SHARE_MODE"), 0, 8) : mode; }
static int refuse(void) { return errno = EPERM, -1; }

static const char *path_of(int file) {
    static __thread char link[64], path[4096];
    sprintf(link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, sizeof path - 1);
    path[length < 0 ? 0 : length] = 0;
    return path;
}

static int has_rule(const char *rule, const char *path) {
    return getenv("SHARE_RULE") && !strcmp(getenv("SHARE_RULE"), rule) && strstr(path, "/share/");
}

// A file counts even after it was deleted.
static int has_open_file(const char *folder) {
    size_t length = strlen(folder);
    for (int file = 3; file < 256; file++) {
        const char *path = path_of(file);
        if (!strncmp(path, folder, length) && path[length] == '/') return 1;
    }
    return 0;
}

int rename(const char *from, const char *to) {
    struct stat about;
    if (has_rule("smb", from) && has_open_file(from)) return errno = EACCES, -1;
    if (has_rule("gcsfuse", from) && !stat(from, &about) && S_ISDIR(about.st_mode)) return errno = EMFILE, -1;
    return syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}

int unlinkat(int folder, const char *name, int flags) {
    char path[8192];
    snprintf(path, sizeof path, "%s%s%s", *name == '/' ? "" : path_of(folder), *name == '/' ? "" : "/", name);
    if (flags & AT_REMOVEDIR && has_rule("nfs", path) && has_open_file(path)) return errno = ENOTEMPTY, -1;
    return syscall(SYS_unlinkat, folder, name, flags);
}

__attribute__((constructor)) static void start(void) { umask(022); }

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int mode = va_arg(rest, int);
    va_end(rest);
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode_for(path, mode));
}

int mkdir(const char *path, mode_t mode) { return syscall(SYS_mkdirat, AT_FDCWD, path, mode_for(path, mode)); }
int chmod(const char *path, mode_t mode) { return has_fixed_mode(path) ? refuse() : syscall(SYS_fchmodat, AT_FDCWD, path, mode); }
int fchmod(int file, mode_t mode) { return has_fixed_mode(path_of(file)) ? refuse() : syscall(SYS_fchmod, file, mode); }

int linkat(int from_folder, const char *from, int to_folder, const char *to, int flags) {
    return is_object_store(to) ? refuse() : syscall(SYS_linkat, from_folder, from, to_folder, to, flags);
}

int ftruncate64(int file, off64_t length) {
    struct stat about;
    if (is_object_store(path_of(file)) && !fstat(file, &about) && about.st_size != length) return refuse();
    return syscall(SYS_ftruncate, file, length);
}
