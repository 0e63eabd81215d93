/** How a command that keeps running treats its standard output, its standard error and its terminal. */
import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

/**
 * Keeps a full disk or a closed pipe from ending the process. The log has its own protection; this covers
 * Node's warnings, libraries and the messages of `holdfast up`.
 */
export function ignoreOutputErrors(): void {
  // main.ts ends other commands when their reader has gone.
  for (const stream of [process.stdout, process.stderr])
    stream.removeAllListeners('error').on('error', () => {});
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  // At exit, Node restores the mode of each open terminal, and aborts if that terminal has been closed.
  process.on('exit', () => terminals.filter((fd) => !isatty(fd)).forEach((fd) => closeSync(fd)));
}

/** SIGHUP requests a reload of the secrets, unless the terminal that shows the log has been closed. */
export function onHangup(reload: () => void, stop: () => void): void {
  const terminals = [1, 2].filter((fd) => isatty(fd));
  process.on('SIGHUP', () => (terminals.every((fd) => isatty(fd)) ? reload() : stop()));
}
