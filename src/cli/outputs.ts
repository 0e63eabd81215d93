/** How a command that keeps running treats its standard output, its standard error and its terminal. */
import { isatty } from 'node:tty';

/**
 * Keeps a full disk or a closed pipe from ending the process. The log has its own protection; this covers
 * Node's warnings, libraries and the messages of `holdfast up`.
 */
export function ignoreOutputErrors(): void {
  // main.ts ends other commands when their reader has gone.
  for (const stream of [process.stdout, process.stderr])
    stream.removeAllListeners('error').on('error', () => {});
}

/** SIGHUP requests a reload of the secrets, unless the terminal that shows the log has been closed. */
export function onHangup(reload: () => void, stop: () => void): void {
  const terminals = [1, 2].filter((fd) => isatty(fd));
  process.on('SIGHUP', () => (terminals.every((fd) => isatty(fd)) ? reload() : stop()));
}
