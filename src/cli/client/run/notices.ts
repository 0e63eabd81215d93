/**
 * The messages of `holdfast run`. Standard error is shared with the command and the caller, and may be a
 * pipe that nobody reads. So the thread pool writes to it, and never the thread that renews the lock.
 */
import { writeFile } from 'node:fs';
import { promisify } from 'node:util';
import { noticeLine } from '../service.ts';

export class Notices {
  private readonly asJson: boolean | undefined;
  /** Resolves when all messages so far have been written. */
  written = Promise.resolve();

  constructor(asJson: boolean | undefined) {
    this.asJson = asJson;
    const stream = process.stderr as typeof process.stderr & {
      _handle?: { setBlocking?(is: boolean): void };
    };
    // Node makes a pipe non-blocking, for all processes that write to it. Their writes would fail when it is full.
    stream['_handle']?.setBlocking?.(true);
    // A closed pipe or terminal must not end the process that renews the lock.
    stream.on('error', () => {});
  }

  readonly say = (notice: string): void => {
    const line = noticeLine(notice, this.asJson);
    this.written = this.written.then(() => promisify(writeFile)(2, line)).catch(() => undefined);
  };
}
