/** Exit codes of the commands, as in sysexits(3), and the error that carries one. */
import { redact } from '../platform/config/redact.ts';

export const Exit = {
  usage: 64,
  dataError: 65,
  noInput: 66,
  unavailable: 69,
  software: 70,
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
