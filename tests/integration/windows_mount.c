/* Imitates a bind mount from Windows: below $MOUNT_PATH, fstat fails once a file has lost the path that opened it. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DESCRIPTORS_MAX = 1024 };

static struct {
    char path[512];
    ino64_t inode;
} opened[DESCRIPTORS_MAX];

int open64(const char *path, int flags, ...)
{
    va_list rest;
    va_start(rest, flags);
    int file = openat(AT_FDCWD, path, flags, va_arg(rest, int));
    va_end(rest);
    struct stat64 status;
    if (file >= 0 && file < DESCRIPTORS_MAX && !fstatat64(file, "", &status, AT_EMPTY_PATH)) {
        const char *mount = getenv("MOUNT_PATH");
        int is_inside = S_ISREG(status.st_mode) && !strncmp(path, mount, strlen(mount));
        opened[file].inode = is_inside ? status.st_ino : 0;
        snprintf(opened[file].path, sizeof opened[file].path, "%s", path);
    }
    return file;
}

int fstat64(int file, struct stat64 *status)
{
    if (fstatat64(file, "", status, AT_EMPTY_PATH))
        return -1;
    if (file >= DESCRIPTORS_MAX || !S_ISREG(status->st_mode) || opened[file].inode != status->st_ino)
        return 0;
    struct stat64 named;
    if (!stat64(opened[file].path, &named) && named.st_ino == status->st_ino)
        return 0;
    errno = ENOENT;
    return -1;
}

/* A program that was built for a glibc older than 2.33, as portable builds of Python are, calls this instead. */
int __fxstat64(int, int file, struct stat64 *status)
{
    return fstat64(file, status);
}
