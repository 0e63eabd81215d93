/**
 * Many small clients in one thread that needs little CPU time: load CLIENT URL CALLERS CONNECTIONS WARMUP_SECONDS
 * SECONDS. CLIENT is holdfast or redis, the URL's host is 127.0.0.1, and CONNECTIONS is ignored: each caller has
 * its own, on which it acquires and releases one new lock after the other.
 *
 * With Holdfast, a caller goes on at the interim response of a release, and checks that the final one follows.
 * Any other response than the expected one ends the program.
 *
 * It prints an empty line after the warm-up. It then prints how many locks the callers acquired and released, in
 * how many seconds, and the CPU seconds.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "integers are copied to the wire as they are");

enum { OP_ACQUIRE = 1, OP_RELEASE = 3, OP_PING = 7 };
enum { FLAG_SENT_ONCE = 16, FLAG_EARLY = 128 };
enum { STATUS_INTERIM = 108, STATUS_GRANTED = 201, STATUS_RELEASED = 204 };
enum { FRAME_BINARY = 0x82, FRAME_PING = 0x89, FRAME_PONG = 0x8a, MASKED = 0x80 };

constexpr uint32_t TTL_MS = 10'000;
constexpr int TOKEN_BYTES = 16;
constexpr int UNCONFIRMED_MAX = 16;

typedef struct {
  int socket;
  bool is_releasing;
  char name[40];
  char token[TOKEN_BYTES + 1];
  /** Of the request that the caller waits for. */
  uint32_t id;
  /** The ids of the releases that have had only their interim response. */
  uint32_t unconfirmed[UNCONFIRMED_MAX];
  int unconfirmed_count;
  /** The bytes of responses that are not complete yet. */
  uint8_t input[1024];
  size_t input_length;
} Caller;

static bool is_redis;
static uint8_t release_flags = FLAG_SENT_ONCE;
static char unlock_script[41];
/** It starts at random, so the locks that another run left behind have other names. */
static uint64_t lock_number;
static long turns;

static double seconds_on(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void transmit(Caller *caller, const void *bytes, size_t length) {
  if (write(caller->socket, bytes, length) != (ssize_t)length) err(1, "write");
}

static void receive(Caller *caller) {
  size_t space = sizeof caller->input - 1 - caller->input_length;
  ssize_t length = read(caller->socket, caller->input + caller->input_length, space);
  if (length <= 0) errx(1, "a connection has ended, or a response is too long");
  caller->input[caller->input_length += length] = 0;
}

/** Returns the next response of a text protocol, which stays valid until the next read. */
static const char *receive_until(Caller *caller, size_t length_min, const char *end) {
  do receive(caller);
  while (caller->input_length < length_min || strcmp((char *)caller->input + caller->input_length - strlen(end), end));
  caller->input_length = 0;
  return (char *)caller->input;
}

static uint32_t integer_at(const uint8_t *at, size_t bytes) {
  uint32_t value = 0;
  memcpy(&value, at, bytes);
  return value;
}

static uint8_t *append_integer(uint8_t *at, uint32_t value, size_t bytes) { return mempcpy(at, &value, bytes); }

/** Sends one request in a frame whose mask is zero. */
static void send_to_holdfast(Caller *caller, uint8_t op, uint8_t flags) {
  uint8_t frame[128] = {FRAME_BINARY};
  uint8_t *request = frame + 6, *end = request + 2;
  *end++ = op;
  *end++ = flags;
  end = append_integer(end, ++caller->id, 4);
  if (op != OP_PING) {
    if (op == OP_ACQUIRE) end = append_integer(end, TTL_MS, 4);
    end = append_integer(end, strlen(caller->name), 2);
    *end++ = TOKEN_BYTES;
    // The lengths of the owner and the metadata.
    if (op == OP_ACQUIRE) end = append_integer(end, 0, 4);
    end = mempcpy(mempcpy(end, caller->name, strlen(caller->name)), caller->token, TOKEN_BYTES);
  }
  append_integer(request, end - request, 2);
  frame[1] = MASKED | (end - request);
  transmit(caller, frame, end - frame);
}

/** The words end with nullptr. */
static void send_to_redis(Caller *caller, const char *words[]) {
  char command[512];
  int count = 0;
  while (words[count] != nullptr) count++;
  int length = sprintf(command, "*%d\r\n", count);
  for (int i = 0; i < count; i++) length += sprintf(command + length, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
  transmit(caller, command, length);
}

static void acquire(Caller *caller) {
  caller->is_releasing = false;
  sprintf(caller->token, "%016lx", ++lock_number);
  sprintf(caller->name, "lock/%016lx", lock_number);
  if (is_redis) send_to_redis(caller, (const char *[]){"SET", caller->name, caller->token, "NX", "PX", "10000", nullptr});
  else send_to_holdfast(caller, OP_ACQUIRE, 0);
}

static void go_on(Caller *caller) {
  if (caller->is_releasing) {
    turns++;
    acquire(caller);
    return;
  }
  caller->is_releasing = true;
  if (is_redis) send_to_redis(caller, (const char *[]){"EVALSHA", unlock_script, "1", caller->name, caller->token, nullptr});
  else send_to_holdfast(caller, OP_RELEASE, release_flags);
}

static bool confirm(Caller *caller, uint32_t id) {
  for (int i = 0; i < caller->unconfirmed_count; i++)
    if (caller->unconfirmed[i] == id) {
      caller->unconfirmed[i] = caller->unconfirmed[--caller->unconfirmed_count];
      return true;
    }
  return false;
}

static void handle_response(Caller *caller, uint32_t id, uint32_t status) {
  if (status == STATUS_RELEASED && confirm(caller, id)) return;
  bool is_expected = caller->is_releasing ? status == STATUS_INTERIM || status == STATUS_RELEASED : status == STATUS_GRANTED;
  if (id != caller->id || !is_expected) errx(1, "request %u got the status %u", id, status);
  if (status == STATUS_INTERIM) {
    if (caller->unconfirmed_count == UNCONFIRMED_MAX) errx(1, "the final responses of releases don't come");
    caller->unconfirmed[caller->unconfirmed_count++] = id;
  }
  go_on(caller);
}

static void read_from_holdfast(Caller *caller) {
  receive(caller);
  uint8_t *frame = caller->input, *end = frame + caller->input_length;
  while (end - frame >= 2 && end - frame >= 2 + frame[1]) {
    if (frame[1] > 125) errx(1, "a frame is longer than any that is expected");
    uint8_t *payload = frame + 2, *next = payload + frame[1];
    if (frame[0] == FRAME_PING) {
      uint8_t pong[6 + 125] = {FRAME_PONG, MASKED | frame[1]};
      transmit(caller, pong, (uint8_t *)mempcpy(pong + 6, payload, frame[1]) - pong);
    } else if (frame[0] == FRAME_BINARY) {
      for (; payload < next; payload += integer_at(payload, 4))
        handle_response(caller, integer_at(payload + 4, 4), integer_at(payload + 8, 2));
    } else {
      errx(1, "a frame begins with %#x", frame[0]);
    }
    frame = next;
  }
  memmove(caller->input, frame, caller->input_length = end - frame);
}

static void read_from_redis(Caller *caller) {
  const char *reply = receive_until(caller, 2, "\r\n");
  if (strcmp(reply, caller->is_releasing ? ":1\r\n" : "+OK\r\n")) errx(1, "Redis replied %s", reply);
  go_on(caller);
}

static void open_connection(Caller *caller, int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  caller->socket = socket(AF_INET, SOCK_STREAM, 0);
  if (caller->socket < 0 || connect(caller->socket, (struct sockaddr *)&address, sizeof address)) err(1, "connect");
  setsockopt(caller->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (is_redis) return;
  const char handshake[] = "GET /v1/ws HTTP/1.1\r\n"
                           "Host: 127.0.0.1\r\n"
                           "Connection: Upgrade\r\n"
                           "Upgrade: websocket\r\n"
                           "Sec-WebSocket-Key: c21hbGwgY2xpZW50cy4uLg==\r\n"
                           "Sec-WebSocket-Protocol: holdfast.v1.2.bin\r\n"
                           "Sec-WebSocket-Version: 13\r\n\r\n";
  transmit(caller, handshake, strlen(handshake));
  const char *response = receive_until(caller, 4, "\r\n\r\n");
  if (strncmp(response, "HTTP/1.1 101", 12)) errx(1, "the handshake got %s", response);
}

static void load_unlock_script(Caller *caller) {
  const char *script = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";
  send_to_redis(caller, (const char *[]){"SCRIPT", "LOAD", script, nullptr});
  const char *reply = receive_until(caller, 7, "\r\n");
  if (sscanf(reply, "$40 %40s", unlock_script) != 1) errx(1, "Redis replied %s", reply);
}

/** After its header, the response to a ping has the cluster, the storage, `restore`, and maybe the features. */
static void ask_for_features(Caller *caller) {
  send_to_holdfast(caller, OP_PING, 0);
  do receive(caller);
  while (caller->input_length < 2 || caller->input_length < 2u + caller->input[1]);
  const uint8_t *cluster = caller->input + 2 + 12, *storage = cluster + 1 + *cluster;
  const uint8_t *features = storage + 4 + integer_at(storage, 4) + 8;
  if (features < caller->input + caller->input_length && (*features & 1)) release_flags |= FLAG_EARLY;
  caller->input_length = 0;
}

static void run_for(int epoll, double seconds) {
  for (double end = seconds_on(CLOCK_MONOTONIC) + seconds; seconds_on(CLOCK_MONOTONIC) < end;) {
    struct epoll_event events[128];
    int count = epoll_wait(epoll, events, 128, 10);
    for (int i = 0; i < count; i++) (is_redis ? read_from_redis : read_from_holdfast)(events[i].data.ptr);
  }
}

int main(int argc, char *argv[]) {
  if (argc != 7 || strrchr(argv[2], ':') == nullptr || atoi(argv[3]) < 1)
    errx(2, "arguments: holdfast|redis URL CALLERS CONNECTIONS WARMUP_SECONDS SECONDS");
  is_redis = strcmp(argv[1], "redis") == 0;
  if (getrandom(&lock_number, sizeof lock_number, 0) < 0) err(1, "getrandom");
  int count = atoi(argv[3]), epoll = epoll_create1(0);
  Caller *callers = calloc(count, sizeof(Caller));
  for (int i = 0; i < count; i++) {
    open_connection(&callers[i], atoi(strrchr(argv[2], ':') + 1));
    struct epoll_event readable = {.events = EPOLLIN, .data.ptr = &callers[i]};
    if (epoll_ctl(epoll, EPOLL_CTL_ADD, callers[i].socket, &readable)) err(1, "epoll_ctl");
  }
  (is_redis ? load_unlock_script : ask_for_features)(callers);
  for (int i = 0; i < count; i++) acquire(&callers[i]);
  run_for(epoll, atof(argv[5]));
  puts("");
  fflush(stdout);
  turns = 0;
  double started_at = seconds_on(CLOCK_MONOTONIC), cpu = seconds_on(CLOCK_PROCESS_CPUTIME_ID);
  do run_for(epoll, atof(argv[6]));
  while (turns == 0);
  printf("%ld %f %f\n", turns, seconds_on(CLOCK_MONOTONIC) - started_at, seconds_on(CLOCK_PROCESS_CPUTIME_ID) - cpu);
}
