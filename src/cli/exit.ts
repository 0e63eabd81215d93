/**
 * How commands end: their exit codes, as in sysexits(3), the error that carries one, and what must not end a
 * command that keeps running.
 */
import { closeSync, fstatSync } from 'node:fs';
import { isatty } from 'node:tty';
import { redact } from '../platform/config/redact.ts';

export const Exit = {
  usage: 64,
  dataError: 65,
  noInput: 66,
  unavailable: 69,
  software: 70,
  /** The result could not be written. */
  output: 74,
  /** The lock was not acquired. A retry may succeed. */
  notAcquired: 75,
  /** The lock was acquired and then lost. This code is not in sysexits. */
  lost: 76,
  forbidden: 77,
} as const;

/** An error that the user or the environment caused. It is shown as one line, without a stack trace. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
  readonly exitCode: number;

  constructor(exitCode: number, message: string, options: { cause?: unknown } = {}) {
    super(redact(message), options);
    this.exitCode = exitCode;
  }
}

/**
 * Makes a command fail if its result is lost, as on a full disk. A reader that stops early, as `head` does, loses
 * nothing that it wanted. Either way a command finishes its work, unless printing is all that it does.
 */
export function watchOutput({ onlyPrints }: { readonly onlyPrints: boolean }): void {
  let lost: Error | undefined;
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') lost ??= error;
    if (onlyPrints) process.exit(0);
  });
  process.on('exit', (code) => {
    if (lost === undefined || code !== 0) return;
    process.stderr.write(`holdfast: the result could not be written: ${lost.message}\n`);
    process.exitCode = Exit.output;
  });
}

/**
 * Prints the only copy of a secret. If that fails, nobody can use or remove what the command has created.
 * @param undo removes it, and returns a sentence that says so
 * @throws CommandError
 */
export async function deliver(line: string, undo: () => Promise<string> | string): Promise<void> {
  const error = await new Promise<Error | null | undefined>((resolve) =>
    process.stdout.write(`${line}\n`, resolve),
  );
  if (error)
    throw new CommandError(Exit.output, `the result could not be written: ${error.message}. ${await undo()}`);
}

/**
 * Keeps a full disk or a closed pipe from ending the process. The log has its own protection; this covers
 * Node's warnings, libraries and the messages of `holdfast up`.
 */
export function ignoreOutputErrors(): void {
  for (const stream of [process.stdout, process.stderr])
    stream.removeAllListeners('error').on('error', () => {});
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  // At exit, Node restores the mode of each open terminal, and aborts if that terminal has been closed.
  process.on('exit', () => terminals.filter((fd) => !isatty(fd)).forEach((fd) => closeSync(fd)));
}

/** SIGHUP requests a reload of the secrets, unless the command's terminal has been closed. */
export function onHangup(reload: () => void, stop: () => void): void {
  // In a pipeline, only stdin is the terminal. nohup redirects it, except on macOS, where it only adds a log file.
  const mayBeNohup = process.platform === 'darwin' && fstatSync(1).isFile();
  const terminals = (mayBeNohup ? [2] : [0, 1, 2]).filter((fd) => isatty(fd));
  process.on('SIGHUP', () => (terminals.every((fd) => isatty(fd)) ? reload() : stop()));
}
