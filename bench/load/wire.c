// A load generator for HTTP/1.1 on loopback, for reads that a generator in JavaScript cannot keep up with. It has one thread,
// and parses only the framing of replies. `wire.ts` compiles and drives it.
//
// Standard input has a plan, and then a line "SECONDS RECORDS_MAX READERS_PER_WRITE" for each run:
//   REQUESTS LANES WRITES_PER_SECOND DISCARDS
//   RECORDS REPLY_BYTES LENGTH, a newline, and LENGTH bytes     for each request
//   ROLE PORT FIRST COUNT                                       for each lane: a connection, with a range of the requests
// It prints a line when all lanes are connected, and a line of JSON after each run. A run waits for all that it has caused, so
// its counts are exact. A lost connection ends the program.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define SECOND_US 1000000L
#define DRAIN_US_MAX (60 * SECOND_US)
// More would overflow a server's backlog of connections.
#define JOINING_MAX 128
#define STAMP_MARK '~'
#define STAMP_DIGITS 12

// `wire.ts` describes the roles.
typedef enum { REPEAT = 'r', PASS = 'p', PACED = 'w', LISTEN = 'l' } Role;
typedef enum { AT_REST, IN_STATUS, IN_HEADERS, IN_BODY, IN_CHUNK_SIZE, IN_CHUNK, IN_CHUNK_END, IN_TRAILER } Stage;

typedef struct {
  long records, reply_bytes, length;
  char *text;
} Request;

typedef struct {
  Role role;
  Stage stage;
  int socket, first, count, next, status, line_length, digits_left;
  bool is_chunked, is_stalled;
  long sent, body_left, body_bytes, began_us, stamp;
  Request *request;
  // Longer lines are cut: only their beginning matters.
  char line[48];
} Lane;

static Request *requests;
static Lane *lanes, **free_writers;
static int lane_count, free_count, events, timer, rate, discards, in_flight, joining;
static long origin_us;

static struct {
  long began_us, end_us, last_us, records_max, records, bytes, refused, status, deliveries, writes, writes_max;
  long samples;
} run;
static float *samples_ms;
static long samples_max;

static void fail(const char *message) {
  fprintf(stderr, "%s (errno %d)\n", message, errno);
  exit(1);
}

static long clock_us(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec * SECOND_US + time.tv_nsec / 1000;
}

static long now_us(void) { return clock_us(CLOCK_MONOTONIC) - origin_us; }

static void sample(long since_us) {
  if (run.samples == samples_max) {
    samples_max = 2 * samples_max + (1 << 20);
    if (!(samples_ms = realloc(samples_ms, samples_max * sizeof(float)))) fail("Out of memory");
  }
  samples_ms[run.samples++] = (run.last_us - since_us) / 1000.0f;
}

static int by_size(const void *left, const void *right) {
  float a = *(const float *)left, b = *(const float *)right;
  return a < b ? -1 : a > b;
}

static double percentile(int percent) { return run.samples ? samples_ms[run.samples * percent / 100] : 0; }

static void send_rest(Lane *lane) {
  Request *request = lane->request;
  long sent = send(lane->socket, request->text + lane->sent, request->length - lane->sent, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent < 0 && errno != EAGAIN) fail("Cannot send a request");
  if (sent > 0) lane->sent += sent;
  bool is_stalled = lane->sent < request->length;
  if (is_stalled == lane->is_stalled) return;
  lane->is_stalled = is_stalled;
  struct epoll_event interest = {is_stalled ? EPOLLIN | EPOLLOUT : EPOLLIN, {.ptr = lane}};
  epoll_ctl(events, EPOLL_CTL_MOD, lane->socket, &interest);
}

static void ask(Lane *lane, int place) {
  lane->request = &requests[lane->first + place];
  lane->stage = IN_STATUS;
  lane->sent = lane->body_bytes = lane->body_left = 0;
  lane->is_chunked = false;
  if (lane->role == LISTEN) joining++;
  else in_flight++;
  send_rest(lane);
}

static void ask_next(Lane *lane) {
  if (lane->role == REPEAT || lane->next == 0) lane->began_us = now_us();
  int place = lane->next;
  lane->next = (place + 1) % lane->count;
  ask(lane, place);
}

// A write carries the time at which it was due, so a server that holds up all writers is charged for the wait.
static void write_due(void) {
  while (run.writes < run.writes_max && free_count > 0) {
    long due_us = run.began_us + run.writes * SECOND_US / rate;
    if (due_us > now_us()) return;
    Lane *lane = free_writers[--free_count];
    int place = run.writes++ % lane->count;
    Request *request = &requests[lane->first + place];
    char *mark = memchr(request->text, STAMP_MARK, request->length);
    if (!mark) fail("A paced write has no stamp");
    for (int digit = STAMP_DIGITS; digit > 0; digit--, due_us /= 10) mark[digit] = '0' + due_us % 10;
    ask(lane, place);
    if (lane->is_stalled) fail("A paced write does not fit into its socket");
  }
}

static void end_reply(Lane *lane) {
  if (lane->role == LISTEN) fail("The server has ended a stream");
  long expected = lane->request->reply_bytes;
  lane->stage = AT_REST;
  in_flight--;
  run.last_us = now_us();
  if (lane->status / 100 == 2 && (expected == 0 || expected == lane->body_bytes)) {
    run.records += lane->request->records;
    run.bytes += lane->body_bytes;
  } else {
    run.refused++;
    run.status = lane->status;
  }
  if (lane->role == PACED) {
    free_writers[free_count++] = lane;
    return;
  }
  if (lane->role == REPEAT || lane->next == 0) {
    sample(lane->began_us);
    if (run.last_us >= run.end_us || run.records >= run.records_max) return;
  }
  ask_next(lane);
}

static void end_headers(Lane *lane) {
  if (lane->role == LISTEN) {
    if (lane->status != 200) fprintf(stderr, "Status %d: ", lane->status), fail("The server has refused a stream");
    joining--;
  }
  if (lane->is_chunked) lane->stage = IN_CHUNK_SIZE;
  else if (lane->body_left > 0) lane->stage = IN_BODY;
  else end_reply(lane);
}

static void take_line(Lane *lane) {
  const char *line = lane->line;
  bool is_empty = line[0] == '\r';
  switch (lane->stage) {
  case IN_STATUS:
    lane->status = atoi(line + strlen("HTTP/1.1 "));
    lane->stage = IN_HEADERS;
    break;
  case IN_HEADERS:
    if (is_empty) end_headers(lane);
    else if (!strncasecmp(line, "content-length:", 15)) lane->body_left = atol(line + 15);
    else if (!strncasecmp(line, "transfer-encoding:", 18)) lane->is_chunked = true;
    break;
  case IN_CHUNK_SIZE:
    lane->body_left = strtol(line, NULL, 16);
    lane->stage = lane->body_left > 0 ? IN_CHUNK : IN_TRAILER;
    break;
  case IN_CHUNK_END:
    lane->stage = IN_CHUNK_SIZE;
    break;
  case IN_TRAILER:
    if (is_empty) end_reply(lane);
    break;
  default:
    fail("The server has sent bytes without a request");
  }
}

// A stamp can continue in the next piece of the stream.
static void find_stamps(Lane *lane, const char *at, const char *end) {
  for (; at < end; at++) {
    if (lane->digits_left == 0) {
      if (!(at = memchr(at, STAMP_MARK, end - at))) return;
      lane->digits_left = STAMP_DIGITS;
      lane->stamp = 0;
      continue;
    }
    lane->stamp = 10 * lane->stamp + (*at - '0');
    if (--lane->digits_left > 0) continue;
    run.deliveries++;
    run.last_us = now_us();
    sample(lane->stamp);
  }
}

static void count_body(Lane *lane, long bytes) {
  lane->body_bytes += bytes;
  if ((lane->body_left -= bytes) > 0) return;
  if (lane->stage == IN_CHUNK) lane->stage = IN_CHUNK_END;
  else end_reply(lane);
}

static bool is_in_body(const Lane *lane) { return lane->stage == IN_BODY || lane->stage == IN_CHUNK; }

static void receive(Lane *lane) {
  static char buffer[256 << 10];
  // With MSG_TRUNC, TCP drops the bytes instead of copying them: tcp(7).
  bool skips = discards && lane->role != LISTEN && is_in_body(lane);
  long bytes = skips ? recv(lane->socket, NULL, lane->body_left, MSG_DONTWAIT | MSG_TRUNC)
                     : recv(lane->socket, buffer, sizeof buffer, MSG_DONTWAIT);
  if (bytes < 0 && errno == EAGAIN) return;
  if (bytes <= 0) fail("The server has closed a connection");
  if (skips) {
    count_body(lane, bytes);
    return;
  }
  for (const char *at = buffer, *end = buffer + bytes; at < end;) {
    if (is_in_body(lane)) {
      long part = end - at < lane->body_left ? end - at : lane->body_left;
      if (lane->role == LISTEN) find_stamps(lane, at, at + part);
      at += part;
      count_body(lane, part);
    } else if (*at == '\n') {
      at++;
      lane->line[lane->line_length] = 0;
      lane->line_length = 0;
      take_line(lane);
    } else {
      if (lane->line_length < (int)sizeof lane->line - 1) lane->line[lane->line_length++] = *at;
      at++;
    }
  }
}

static void poll_lanes(long until_us) {
  struct epoll_event ready[512];
  if (now_us() > until_us) fail("Replies or deliveries are still missing after a minute");
  int count = epoll_wait(events, ready, 512, 100);
  for (int i = 0; i < count; i++) {
    Lane *lane = ready[i].data.ptr;
    long ticks;
    if (!lane) {
      if (read(timer, &ticks, sizeof ticks) < 0 && errno != EAGAIN) fail("Cannot read the timer");
    } else {
      if (ready[i].events & EPOLLOUT) send_rest(lane);
      if (ready[i].events & ~EPOLLOUT) receive(lane);
    }
    write_due();
  }
}

static void connect_lane(Lane *lane, int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  lane->socket = socket(AF_INET, SOCK_STREAM, 0);
  if (lane->socket < 0 || connect(lane->socket, (struct sockaddr *)&address, sizeof address)) fail("Cannot connect");
  setsockopt(lane->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  // Thousands of closed connections would otherwise keep their ports for a minute.
  setsockopt(lane->socket, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
  epoll_ctl(events, EPOLL_CTL_ADD, lane->socket, &(struct epoll_event){EPOLLIN, {.ptr = lane}});
}

static void read_plan(void) {
  int request_count;
  if (scanf("%d %d %d %d", &request_count, &lane_count, &rate, &discards) != 4) fail("The plan has no head");
  requests = calloc(request_count, sizeof *requests);
  lanes = calloc(lane_count, sizeof *lanes);
  free_writers = calloc(lane_count, sizeof *free_writers);
  for (Request *request = requests; request < requests + request_count; request++) {
    if (scanf("%ld %ld %ld", &request->records, &request->reply_bytes, &request->length) != 3 || getchar() != '\n' ||
        fread(request->text = malloc(request->length), request->length, 1, stdin) != 1)
      fail("The plan has a wrong request");
  }
  long until_us = now_us() + DRAIN_US_MAX;
  for (Lane *lane = lanes; lane < lanes + lane_count; lane++) {
    char role;
    int port;
    if (scanf(" %c %d %d %d", &role, &port, &lane->first, &lane->count) != 4) fail("The plan has a wrong lane");
    lane->role = role;
    connect_lane(lane, port);
    if (role == PACED) free_writers[free_count++] = lane;
    if (role == LISTEN) ask(lane, 0);
    while (joining >= JOINING_MAX) poll_lanes(until_us);
  }
  while (joining > 0) poll_lanes(until_us);
}

static void set_timer(long interval_ns) {
  struct timespec interval = {interval_ns / 1000000000, interval_ns % 1000000000};
  timerfd_settime(timer, 0, &(struct itimerspec){interval, interval}, NULL);
}

static void measure(double seconds, long records_max, long readers_per_write) {
  long cpu_us = clock_us(CLOCK_PROCESS_CPUTIME_ID);
  memset(&run, 0, sizeof run);
  run.began_us = now_us();
  run.end_us = run.began_us + seconds * SECOND_US;
  run.records_max = records_max;
  if (rate > 0) {
    run.writes_max = seconds * rate < 1 ? 1 : seconds * rate;
    set_timer(1000000000L / rate + 1);
  }
  for (Lane *lane = lanes; lane < lanes + lane_count; lane++)
    if (lane->role == REPEAT || lane->role == PASS) ask_next(lane);
  write_due();
  while (in_flight > 0 || run.writes < run.writes_max || run.deliveries < run.records * readers_per_write)
    poll_lanes(run.end_us + DRAIN_US_MAX);
  set_timer(0);
  cpu_us = clock_us(CLOCK_PROCESS_CPUTIME_ID) - cpu_us;
  // Paced writes fill their whole time, although the last one is due before its end.
  long elapsed_us = (rate > 0 && run.last_us < run.end_us ? run.end_us : run.last_us) - run.began_us;
  qsort(samples_ms, run.samples, sizeof(float), by_size);
  printf("{\"seconds\":%f,\"records\":%ld,\"bytes\":%ld,\"deliveries\":%ld,\"refused\":%ld,\"status\":%ld,"
         "\"p50Ms\":%f,\"p99Ms\":%f,\"generatorCores\":%f}\n",
         (double)elapsed_us / SECOND_US, run.records, run.bytes, run.deliveries, run.refused, run.status,
         percentile(50), percentile(99), (double)cpu_us / elapsed_us);
}

int main(void) {
  struct rlimit files;
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  setvbuf(stdout, NULL, _IOLBF, 0);
  origin_us = now_us();
  events = epoll_create1(0);
  timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK);
  epoll_ctl(events, EPOLL_CTL_ADD, timer, &(struct epoll_event){EPOLLIN, {.ptr = NULL}});
  read_plan();
  puts("connected");
  double seconds;
  long records_max, readers_per_write;
  while (scanf("%lf %ld %ld", &seconds, &records_max, &readers_per_write) == 3)
    measure(seconds, records_max, readers_per_write);
}
