/* A disk whose syncs take as long as a test says, whatever the machine's own disk does.
 *
 * Preloaded into a member. In: DISK_LOG_MS and DISK_ROWS_MS, the milliseconds that a sync of the log, or of anything else, takes; 0
 * unless said. Nothing is made durable: who uses this keeps nothing. */
#define _GNU_SOURCE
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static int take(int fd) {
  char name[32], path[PATH_MAX];
  snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
  ssize_t size = readlink(name, path, sizeof path - 1);
  path[size < 0 ? 0 : size] = 0;
  const char *text = getenv(strstr(path, "/wal/") ? "DISK_LOG_MS" : "DISK_ROWS_MS");
  long ms = text ? atol(text) : 0;
  struct timespec left = {ms / 1000, ms % 1000 * 1000000};
  while (nanosleep(&left, &left)) {
  }
  return 0;
}

int fdatasync(int fd) { return take(fd); }
int fsync(int fd) { return take(fd); }
