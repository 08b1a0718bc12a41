/* A library for LD_PRELOAD that moves the wall clock DAYS_AHEAD days ahead. tests/runner/shifted builds it.
 *
 * Debian 12's libfaketime does not do here: under it librdkafka's waits hang, Python's sleep fails, programs in a new
 * PID namespace cannot start, and Rust sees new files as old.
 *
 * It makes system calls itself where it can, since allocators ask for the time before dlsym works. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <threads.h>
#include <unistd.h>

#define NEXT(function) ((__typeof__(&function))dlsym(RTLD_NEXT, #function))

static time_t shift_seconds, started_at;

__attribute__((constructor)) static void read_settings(void) {
  const char *days = getenv("DAYS_AHEAD"), *since = getenv("SHIFTED_SINCE");
  if (days && since) {
    shift_seconds = atol(days) * 24 * 60 * 60;
    started_at = atol(since);
  }
}

/* Clocks */

int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += shift_seconds;
  return result;
}

int gettimeofday(struct timeval *now, void *zone) {
  int result = syscall(SYS_gettimeofday, now, zone);
  now->tv_sec += shift_seconds;
  return result;
}

int timespec_get(struct timespec *now, int base) { return clock_gettime(CLOCK_REALTIME, now) == 0 ? base : 0; }

time_t time(time_t *seconds) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (seconds) *seconds = now.tv_sec;
  return now.tv_sec;
}

/* Waits with a deadline. One on the monotonic clock counts from the boot, so it is too small to be changed. */

static struct timespec unshifted(struct timespec deadline) {
  if (deadline.tv_sec >= started_at) deadline.tv_sec -= shift_seconds;
  return deadline;
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  struct timespec real = unshifted(*deadline);
  return NEXT(pthread_cond_timedwait)(condition, mutex, &real);
}

int cnd_timedwait(cnd_t *condition, mtx_t *mutex, const struct timespec *deadline) {
  struct timespec real = unshifted(*deadline);
  return NEXT(cnd_timedwait)(condition, mutex, &real);
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
  struct timespec real = unshifted(*deadline);
  return NEXT(sem_timedwait)(semaphore, &real);
}

/* Files. The times that the kernel has set during the test are shifted; those of fixtures are not, so they age. */

static time_t file_time(time_t seconds) {
  return seconds >= started_at && seconds <= time(NULL) - shift_seconds ? seconds + shift_seconds : seconds;
}

int statx(int directory, const char *path, int flags, unsigned mask, struct statx *file) {
  int result = syscall(SYS_statx, directory, path, flags, mask, file);
  if (result == 0) {
    file->stx_btime.tv_sec = file_time(file->stx_btime.tv_sec);
    file->stx_ctime.tv_sec = file_time(file->stx_ctime.tv_sec);
    file->stx_mtime.tv_sec = file_time(file->stx_mtime.tv_sec);
  }
  return result;
}

int fstatat(int directory, const char *path, struct stat *file, int flags) {
  int result = syscall(SYS_newfstatat, directory, path, file, flags);
  if (result == 0) {
    file->st_ctime = file_time(file->st_ctime);
    file->st_mtime = file_time(file->st_mtime);
  }
  return result;
}

int stat(const char *path, struct stat *file) { return fstatat(AT_FDCWD, path, file, 0); }
int lstat(const char *path, struct stat *file) { return fstatat(AT_FDCWD, path, file, AT_SYMLINK_NOFOLLOW); }
int fstat(int descriptor, struct stat *file) { return fstatat(descriptor, "", file, AT_EMPTY_PATH); }

/* On 64-bit machines these are other names of the same functions. */
#define ALIAS_64(function) __typeof__(function##64) function##64 __attribute__((alias(#function)))
ALIAS_64(fstatat);
ALIAS_64(stat);
ALIAS_64(lstat);
ALIAS_64(fstat);

/* Programs that were built for glibc before 2.33, such as conda-forge's Python, call these instead. */
int __fxstatat64(int, int directory, const char *path, struct stat *file, int flags) { return fstatat(directory, path, file, flags); }
int __xstat64(int, const char *path, struct stat *file) { return stat(path, file); }
int __lxstat64(int, const char *path, struct stat *file) { return lstat(path, file); }
int __fxstat64(int, int descriptor, struct stat *file) { return fstat(descriptor, file); }
