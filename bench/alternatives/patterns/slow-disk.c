/**
 * A library for LD_PRELOAD that makes each flush to disk take 1 ms longer, as a cloud's network disk does.
 * Redis flushes with fdatasync. Holdfast writes its log through a descriptor with O_DSYNC, and flushes its
 * database with fdatasync. It has no effect on etcd, because Go makes system calls without the C library.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static void wait_for_disk(void) {
  struct timespec left = {.tv_nsec = 1'000'000};
  while (clock_nanosleep(CLOCK_MONOTONIC, 0, &left, &left) == EINTR) {}
}

static bool writes_through(int descriptor) {
  int flags = fcntl(descriptor, F_GETFL);
  return flags != -1 && (flags & O_DSYNC) != 0;
}

/** The body of a function that replaces the C library's `name`. */
#define DELAY_IF(is_flush, name, ...)                                          \
  static _Atomic(typeof(&name)) original;                                      \
  if (original == nullptr) original = (typeof(&name))dlsym(RTLD_NEXT, #name); \
  if (is_flush) wait_for_disk();                                               \
  return original(__VA_ARGS__)

int fsync(int fd) { DELAY_IF(true, fsync, fd); }

int fdatasync(int fd) { DELAY_IF(true, fdatasync, fd); }

ssize_t pwrite(int fd, const void *bytes, size_t length, off_t at) {
  DELAY_IF(writes_through(fd), pwrite, fd, bytes, length, at);
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t at) {
  DELAY_IF(writes_through(fd), pwrite64, fd, bytes, length, at);
}

ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) {
  DELAY_IF(writes_through(fd), pwritev, fd, parts, count, at);
}

ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t at) {
  DELAY_IF(writes_through(fd), pwritev64, fd, parts, count, at);
}
