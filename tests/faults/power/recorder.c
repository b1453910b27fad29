/* A preloaded library that records every change of a program to the files below one folder, and makes one of them fail.
 *
 * POWER_FOLDER is the folder, and POWER_LOG the file that the records are appended to; `recording.rs` reads them.
 * POWER_FAULT is a letter and a number n:
 *   e  sync number n fails with EIO          k  the program is killed before sync number n
 *   n  write number n fails with ENOSPC      f  the same, and so do all later writes
 * New files and folders count as writes. One lock puts the calls of all threads in one order. */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static pthread_mutex_t order = PTHREAD_MUTEX_INITIALIZER;
static const char *folder;
static int log_file;
static char fault;
static long fault_at, syncs, writes;

__attribute__((constructor)) static void start(void) {
    folder = getenv("POWER_FOLDER");
    log_file = syscall(SYS_openat, AT_FDCWD, getenv("POWER_LOG"), O_WRONLY | O_APPEND | O_CLOEXEC);
    sscanf(getenv("POWER_FAULT"), "%c%ld", &fault, &fault_at);
    /* The program calls renameat2 without the C library. If the kernel refuses it, as NFS does, it calls `rename`. */
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat2, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    if (log_file < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) {
        perror("cannot start the recorder");
        abort();
    }
}

/* The process must not end between a call and its record. */
__attribute__((destructor)) static void stop(void) { pthread_mutex_lock(&order); }

/* Writes the absolute path of `name` in the folder `at`, or of the open file `at` if `name` is empty. */
static void locate(char *path, int at, const char *name) {
    char link[32] = "/proc/self/cwd";
    if (at != AT_FDCWD) sprintf(link, "/proc/self/fd/%d", at);
    ssize_t length = *name == '/' ? 0 : readlink(link, path, PATH_MAX - 1);
    if (length < 0) length = 0;
    snprintf(path + length, PATH_MAX - length, "%s%s", length && *name ? "/" : "", name);
}

/* True, with the lock taken, if the file is below the folder. */
static int begin(char *path, int at, const char *name) {
    struct stat about;
    if (!*name && (fstat(at, &about) || !(S_ISREG(about.st_mode) || S_ISDIR(about.st_mode)))) return 0;
    pthread_mutex_lock(&order);
    locate(path, at, name);
    int is_deleted = !*name && !fstat(at, &about) && !about.st_nlink;
    if (!is_deleted && !strncmp(path, folder, strlen(folder))) return 1;
    pthread_mutex_unlock(&order);
    return 0;
}

static void record(char kind, const char *path, uint64_t number, const void *data, size_t length) {
    uint64_t head[] = {kind, number, strlen(path), length};
    struct iovec parts[] = {{head, sizeof head}, {(void *)path, head[2]}, {(void *)data, length}};
    if (syscall(SYS_writev, log_file, parts, 3) != (long)(sizeof head + head[2] + length)) abort();
}

static long end(long result) {
    pthread_mutex_unlock(&order);
    return result;
}

static long fail(int number) {
    errno = number;
    return end(-1);
}

static int is_full(void) {
    writes++;
    return (fault == 'n' && writes == fault_at) || (fault == 'f' && writes >= fault_at);
}

static int open_at(int at, const char *name, int flags, va_list rest) {
    char path[PATH_MAX];
    int mode = flags & O_CREAT ? va_arg(rest, int) : 0600;
    if (!(flags & (O_CREAT | O_TRUNC)) || !begin(path, at, name)) return syscall(SYS_openat, at, name, flags, mode);
    int is_new = access(path, F_OK) != 0;
    if (is_new && is_full()) return fail(ENOSPC);
    int file = syscall(SYS_openat, at, name, flags, mode);
    if (file >= 0 && (is_new || flags & O_TRUNC)) record(is_new ? 'c' : 't', path, 0, "", 0);
    return end(file);
}

int open64(const char *name, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int file = open_at(AT_FDCWD, name, flags, rest);
    va_end(rest);
    return file;
}

int mkdir(const char *name, mode_t mode) {
    char path[PATH_MAX];
    if (!begin(path, AT_FDCWD, name)) return syscall(SYS_mkdirat, AT_FDCWD, name, mode);
    if (access(path, F_OK) && is_full()) return fail(ENOSPC);
    long result = syscall(SYS_mkdirat, AT_FDCWD, name, mode);
    if (!result) record('m', path, 0, "", 0);
    return end(result);
}

/* A negative offset is the position of the file. */
static ssize_t write_at(int file, const void *data, size_t length, off64_t offset) {
    char path[PATH_MAX];
    int is_ours = begin(path, file, ""), fails = is_ours && is_full();
    /* A full disk may take a part. */
    if (fails) length /= 2;
    long written = offset < 0 ? syscall(SYS_write, file, data, length) : syscall(SYS_pwrite64, file, data, length, offset);
    if (!is_ours) return written;
    if (written > 0) record('w', path, offset < 0 ? lseek64(file, 0, SEEK_CUR) - written : offset, data, written);
    return fails ? fail(ENOSPC) : end(written);
}

ssize_t write(int file, const void *data, size_t length) { return write_at(file, data, length, -1); }

ssize_t pwrite64(int file, const void *data, size_t length, off64_t offset) { return write_at(file, data, length, offset); }

int ftruncate64(int file, off64_t length) {
    char path[PATH_MAX];
    if (!begin(path, file, "")) return syscall(SYS_ftruncate, file, length);
    long result = syscall(SYS_ftruncate, file, length);
    if (!result) record('t', path, length, "", 0);
    return end(result);
}

int fsync(int file) {
    char path[PATH_MAX];
    if (!begin(path, file, "")) return syscall(SYS_fsync, file);
    int is_due = ++syncs == fault_at, fails = is_due && fault == 'e';
    if (is_due && fault == 'k') raise(SIGKILL);
    record(fails ? 'e' : 's', path, 0, "", 0);
    return fails ? fail(EIO) : end(0);
}

int fdatasync(int file) { return fsync(file); }

int rename(const char *from, const char *to) {
    char path[PATH_MAX], new_path[PATH_MAX];
    if (!begin(path, AT_FDCWD, from)) return syscall(SYS_renameat, AT_FDCWD, from, AT_FDCWD, to);
    locate(new_path, AT_FDCWD, to);
    long result = syscall(SYS_renameat, AT_FDCWD, from, AT_FDCWD, to);
    if (!result) record('r', path, 0, new_path, strlen(new_path));
    return end(result);
}

int unlinkat(int at, const char *name, int flags) {
    char path[PATH_MAX];
    if (!begin(path, at, name)) return syscall(SYS_unlinkat, at, name, flags);
    long result = syscall(SYS_unlinkat, at, name, flags);
    if (!result) record('d', path, 0, "", 0);
    return end(result);
}

int unlink(const char *name) { return unlinkat(AT_FDCWD, name, 0); }

int rmdir(const char *name) { return unlinkat(AT_FDCWD, name, AT_REMOVEDIR); }
