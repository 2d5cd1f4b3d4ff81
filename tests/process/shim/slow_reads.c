/* While the file SLOW_READS_LOG exists, delays each pread by 2 ms and appends the calling thread's name to that file. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread(int fd, void *bytes, size_t size, off_t offset) {
  int log = open(getenv("SLOW_READS_LOG"), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (log >= 0) {
    char name[17] = "";
    prctl(PR_GET_NAME, name);
    dprintf(log, "%s\n", name);
    close(log);
    usleep(2000);
  }
  return syscall(SYS_pread64, fd, bytes, size, offset);
}

ssize_t pread64(int fd, void *bytes, size_t size, off64_t offset) { return pread(fd, bytes, size, offset); }
