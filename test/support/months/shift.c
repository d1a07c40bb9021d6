// For LD_PRELOAD: moves the wall clock of a process ahead by SHIFT_SECONDS. Both it and the monotonic clock also skip the
// seconds in the file SKIP_FILE, which can grow while the process runs.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>

#define ORIGINAL(name) \
  static typeof(name) *original; \
  if (!original) original = dlsym(RTLD_NEXT, #name)

static long shift;
static volatile long *skipped = &(long){0};

__attribute__((constructor)) static void read_settings(void) {
  shift = atol(getenv("SHIFT_SECONDS") ?: "0");
  int file = open(getenv("SKIP_FILE") ?: "", O_RDONLY | O_CLOEXEC);
  if (file >= 0) skipped = mmap(0, sizeof(long), PROT_READ, MAP_SHARED, file, 0);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  ORIGINAL(clock_gettime);
  if (original(clock, now) != 0) return -1;
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += shift + *skipped;
  if (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE || clock == CLOCK_BOOTTIME) now->tv_sec += *skipped;
  return 0;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  ORIGINAL(gettimeofday);
  if (original(now, zone) != 0) return -1;
  now->tv_sec += shift + *skipped;
  return 0;
}

// The kernel compares a deadline with the true clock. Only one of the wall clock is decades from 0.
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *end) {
  ORIGINAL(pthread_cond_timedwait);
  struct timespec true_end = {end->tv_sec - *skipped - (end->tv_sec >> 30 ? shift : 0), end->tv_nsec};
  return original(condition, mutex, &true_end);
}
