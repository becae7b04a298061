/**
 * Hangs the durable writes of a process below a directory, as a failed volume does. Buffered writes and reads still
 * succeed. It preloads a small library, so it requires Linux and gcc.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

const GCC = process.env.GCC_BIN || 'gcc'

/** While the symbolic link STALL_LINK exists, it points to the hung directory. */
const SOURCE = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

static int is_hung(int fd) {
  char directory[PATH_MAX], descriptor[32], file[PATH_MAX];
  ssize_t prefix = readlink(STALL_LINK, directory, sizeof directory);
  if (prefix <= 0) return 0;
  snprintf(descriptor, sizeof descriptor, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(descriptor, file, sizeof file);
  return length >= prefix && !memcmp(file, directory, prefix) && (length == prefix || file[prefix] == '/');
}

#define FORWARD(name, ...) return ((typeof(name) *)dlsym(RTLD_NEXT, #name))(__VA_ARGS__)
static void before_sync(int fd) { while (is_hung(fd)) usleep(10000); }
static void before_write(int fd) { if (fcntl(fd, F_GETFL) & O_DSYNC) before_sync(fd); }

int fsync(int fd) { before_sync(fd); FORWARD(fsync, fd); }
int fdatasync(int fd) { before_sync(fd); FORWARD(fdatasync, fd); }
ssize_t pwrite(int fd, const void *b, size_t n, off_t at) { before_write(fd); FORWARD(pwrite, fd, b, n, at); }
ssize_t pwrite64(int fd, const void *b, size_t n, off64_t at) { before_write(fd); FORWARD(pwrite64, fd, b, n, at); }
ssize_t pwritev(int fd, const struct iovec *v, int n, off_t at) { before_write(fd); FORWARD(pwritev, fd, v, n, at); }
ssize_t pwritev64(int fd, const struct iovec *v, int n, off64_t at) { before_write(fd); FORWARD(pwritev64, fd, v, n, at); }
`

export function whyNoDiskStall(): string | undefined {
  return process.platform === 'linux' && spawnSync(GCC, ['--version']).status === 0
    ? undefined
    : 'requires Linux and gcc'
}

export class DiskStallInjector {
  readonly #root = mkdtempSync(path.join(tmpdir(), 'flotilla-stall-'))
  readonly #library = path.join(this.#root, 'stall.so')
  readonly #link = path.join(this.#root, 'hung')

  constructor() {
    const link = `-DSTALL_LINK=${JSON.stringify(this.#link)}`
    execFileSync(GCC, ['-shared', '-fPIC', link, '-o', this.#library, '-x', 'c', '-', '-ldl'], { input: SOURCE })
  }

  /** Returns the command with the library preloaded. io_uring would bypass it. */
  wrap(command: readonly string[]): string[] {
    return ['env', `LD_PRELOAD=${this.#library}`, 'UV_USE_IO_URING=0', ...command]
  }

  /** Hangs one directory at a time. */
  hang(directory: string): void {
    symlinkSync(realpathSync(directory), this.#link)
  }

  resume(): void {
    rmSync(this.#link, { force: true, recursive: true })
  }

  close(): void {
    rmSync(this.#root, { recursive: true, force: true })
  }
}
