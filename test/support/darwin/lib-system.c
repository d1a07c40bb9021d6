// Stands in for macOS's libSystem on Linux. It notes the file of each F_FULLFSYNC in $FULL_SYNCS.
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int *__error(void) { return &errno; }

int flock(int descriptor, int operation) {
  int result = syscall(SYS_flock, descriptor, operation);
  if (result < 0 && errno == EWOULDBLOCK) errno = 35;
  return result;
}

int fcntl(int descriptor, int command) {
  if (command != 51) abort();
  char link[32], path[4096] = {0};
  sprintf(link, "/proc/self/fd/%d", descriptor);
  FILE *notes = fopen(getenv("FULL_SYNCS"), "a");
  if (readlink(link, path, sizeof path - 1) > 0) fprintf(notes, "%s\n", path);
  fclose(notes);
  return fsync(descriptor);
}
