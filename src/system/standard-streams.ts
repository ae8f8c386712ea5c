/** Opens stdout and stderr so that a write never waits for the reader. Only `terminal.ts` may use this. */
import { constants, fstatSync, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { OutputQueue, type WriteSome } from './output-queue.ts';

export type Output = 'stdout' | 'stderr';

/** The device number of the master side of a terminal on Linux. Opening it again would create another terminal. */
const terminalMaster = 0x502;

const queues: Partial<Record<Output, OutputQueue>> = {};

/** If both outputs lead to one reader, they share a queue, so that their lines keep their order. */
export function queueOf(output: Output): OutputQueue {
  queues[output] ??= output === 'stderr' && hasOneReader(1, 2) ? queueOf('stdout') : openQueue(output);
  return queues[output];
}

function openQueue(output: Output): OutputQueue {
  const queue = new OutputQueue(writerOf(output));
  process.once('exit', () => queue.finish());
  return queue;
}

function writerOf(output: Output): WriteSome {
  // When Node creates this stream, it makes a pipe or a socket non-blocking, except on Windows.
  const stream = process[output];
  if (process.platform === 'win32' && stream.isTTY) {
    // Only the stream converts text for a Windows console.
    return (bytes) => {
      stream.write(bytes);
      return bytes.length;
    };
  }
  const fd = reopened(output === 'stdout' ? 1 : 2);
  return (bytes) => writeSync(fd, bytes);
}

/**
 * An inherited descriptor shares its blocking mode with other processes. A change would confuse the shell, and another process
 * could undo it. So this opens a terminal or a pipe again, where the system allows that.
 */
function reopened(fd: number): number {
  if (process.platform === 'win32') return fd;
  const stats = fstatSync(fd);
  if (!(isatty(fd) || stats.isFIFO()) || stats.rdev === terminalMaster) return fd;
  // macOS has no /proc, and after `su` the terminal belongs to another user.
  const paths = [`/proc/self/fd/${fd}`, ...(isatty(fd) && hasOneReader(0, fd) ? ['/dev/tty'] : [])];
  for (const path of paths) {
    try {
      return openSync(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
    } catch {
      // The next path or the inherited descriptor may work.
    }
  }
  return fd;
}

function hasOneReader(fd: number, otherFd: number): boolean {
  if (process.platform === 'win32') return false;
  const [one, other] = [fstatSync(fd), fstatSync(otherFd)];
  return !one.isFile() && one.ino !== 0 && one.ino === other.ino && one.dev === other.dev;
}
