/* Sectors that the disk does not give back, for processes that read by offset.
 *
 * In: SECTORS, a file with a line for each, "PATH OFFSET"; it may appear, change and go while the process runs. A read that touches one of
 * these sectors fails with EIO, as the kernel's does; a write leaves it as it is. Everything else passes untouched.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SECTOR 512

static int is_lost(int fd, size_t count, off_t offset) {
  const char *list = getenv("SECTORS");
  FILE *lines = list ? fopen(list, "re") : NULL;
  if (!lines) return 0;
  char link[64], path[PATH_MAX], lost[PATH_MAX];
  long long at;
  int found = 0;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t size = readlink(link, path, sizeof path - 1);
  path[size < 0 ? 0 : size] = 0;
  while (!found && fscanf(lines, "%4095s %lld", lost, &at) == 2) {
    off_t begin = at / SECTOR * SECTOR;
    found = !strcmp(path, lost) && offset < begin + SECTOR && begin < offset + (off_t)count;
  }
  fclose(lines);
  return found;
}

static ssize_t read_at(int fd, void *buffer, size_t count, off_t offset) {
  static ssize_t (*real)(int, void *, size_t, off_t);
  if (!real) real = (ssize_t(*)(int, void *, size_t, off_t))dlsym(RTLD_NEXT, "pread64");
  if (is_lost(fd, count, offset)) {
    errno = EIO;
    return -1;
  }
  return real(fd, buffer, count, offset);
}

ssize_t pread(int fd, void *buffer, size_t count, off_t offset) { return read_at(fd, buffer, count, offset); }
ssize_t pread64(int fd, void *buffer, size_t count, off_t offset) { return read_at(fd, buffer, count, offset); }
