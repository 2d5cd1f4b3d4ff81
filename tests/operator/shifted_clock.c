// Shifts the wall clock of a container by the seconds in /dev/shm/clock-shift, a native int64.
// The endurance test preloads it, because Linux has no namespace for CLOCK_REALTIME.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int (*real_clock_gettime)(clockid_t, struct timespec *);
static const volatile int64_t *shift;

__attribute__((constructor)) static void map_shift(void) {
  real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  int file = open("/dev/shm/clock-shift", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) return;
  if (ftruncate(file, sizeof *shift) == 0) {
    void *mapped = mmap(NULL, sizeof *shift, PROT_READ, MAP_SHARED, file, 0);
    if (mapped != MAP_FAILED) shift = mapped;
  }
  close(file);
}

// The allocator can call this before the constructor has run.
int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = real_clock_gettime ? real_clock_gettime(clock, now) : syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && clock == CLOCK_REALTIME && shift) now->tv_sec += *shift;
  return result;
}
