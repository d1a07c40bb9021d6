// Usage: slow-disk CONTROL_FILE PROGRAM [ARGUMENT...]
// Runs a program, under this process id, on the model of a disk that `slow-disk.ts` describes.
// A seccomp filter hands its syncs to a supervisor. Unlike LD_PRELOAD, that also reaches programs that do not use libc.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// Concurrent syncs take turns at a capped disk in pieces of this size.
#define PIECE_BYTES (256 * 1024)
#define DESCRIPTORS_MAX 65536
#define STALL_POLL_MS 2

// The layout of the control file, which can change at any time.
struct control {
  double sync_ms;
  double bytes_per_second;
  double is_stalled;
};

struct sync_call {
  __u64 id;
  size_t bytes;
};

static const volatile struct control *control;
static int listener;

static void require(int holds, const char *what) {
  if (holds) return;
  perror(what);
  exit(2);
}

static double now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

static void sleep_ms(double ms) {
  if (ms > 0) usleep(ms * 1000);
}

// Books the disk from `from_ms` on, or after the earlier bookings. Returns the end of this one.
static double book(double from_ms, double duration_ms) {
  static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
  static double booked_until_ms;
  pthread_mutex_lock(&lock);
  double end_ms = (booked_until_ms > from_ms ? booked_until_ms : from_ms) + duration_ms;
  booked_until_ms = end_ms;
  pthread_mutex_unlock(&lock);
  return end_ms;
}

static void transfer(size_t bytes) {
  // Each piece follows the booked end of the last one, so that late wake-ups do not lower the rate.
  double end_ms = now_ms();
  while (bytes > 0) {
    double rate = control->bytes_per_second;
    if (rate == 0) return;
    size_t piece = bytes < PIECE_BYTES ? bytes : PIECE_BYTES;
    end_ms = book(end_ms, 1000.0 * piece / rate);
    sleep_ms(end_ms - now_ms());
    bytes -= piece;
  }
}

// This fails only if the caller has been killed.
static void reply(__u64 id, __u32 flags) {
  struct seccomp_notif_resp response = {.id = id, .flags = flags};
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

static void *serve_sync(void *argument) {
  struct sync_call *call = argument;
  transfer(call->bytes);
  sleep_ms(control->sync_ms);
  while (control->is_stalled) sleep_ms(STALL_POLL_MS);
  reply(call->id, 0);
  free(call);
  return NULL;
}

static void start_sync(__u64 id, size_t bytes) {
  struct sync_call *call = malloc(sizeof *call);
  require(call != NULL, "malloc");
  *call = (struct sync_call){.id = id, .bytes = bytes};
  pthread_t thread;
  errno = pthread_create(&thread, NULL, serve_sync, call);
  require(errno == 0, "pthread_create");
  pthread_detach(thread);
}

static void supervise(pid_t program) {
  static size_t unsynced_bytes[DESCRIPTORS_MAX];
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  while (getppid() == program) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
      require(errno == EINTR || errno == ENOENT, "receive");
      continue;
    }
    size_t descriptor = call.data.args[0] % DESCRIPTORS_MAX;
    if (call.data.nr == SYS_pwrite64) {
      unsynced_bytes[descriptor] += call.data.args[2];
      reply(call.id, SECCOMP_USER_NOTIF_FLAG_CONTINUE);
    } else {
      start_sync(call.id, unsynced_bytes[descriptor]);
      unsynced_bytes[descriptor] = 0;
    }
  }
}

static void install_filter(void) {
  // A jump names the number of rules that it skips.
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_io_uring_setup, 5, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwrite64, 3, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
      // The filter would not see the syncs of io_uring.
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
  };
  struct sock_fprog filter = {.len = sizeof rules / sizeof rules[0], .filter = rules};
  require(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "prctl");
  // As on a real disk, a signal does not interrupt a sync.
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
  require(listener >= 0, "seccomp, which needs Linux 5.19");
}

int main(int count, char **arguments) {
  require(count >= 3, "Usage: slow-disk CONTROL_FILE PROGRAM");
  int file = open(arguments[1], O_RDONLY | O_CLOEXEC);
  require(file >= 0, arguments[1]);
  control = mmap(NULL, sizeof *control, PROT_READ, MAP_SHARED, file, 0);
  require(control != MAP_FAILED, "mmap");
  install_filter();
  pid_t program = getpid();
  pid_t supervisor = fork();
  require(supervisor >= 0, "fork");
  if (supervisor == 0) supervise(program);
  else require(execvp(arguments[2], arguments + 2) == 0, arguments[2]);
  return 0;
}
