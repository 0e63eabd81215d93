/**
 * The body of a request whose caller is not known yet. Such bodies have a bound for the whole
 * process: anybody can send them.
 */
import { LIMITS } from '../../platform/limits.ts';

/** Of all early bodies. */
let waitingBytes = 0;

export class EarlyBody {
  private parts: [part: Buffer, isLast: boolean][] = [];
  private bytes = 0;

  /** Copies a part, which uWS uses again. False: there is no room for it. */
  add(part: ArrayBuffer, isLast: boolean): boolean {
    if (waitingBytes + part.byteLength > LIMITS.earlyBodiesBytesMax) return false;
    waitingBytes += part.byteLength;
    this.bytes += part.byteLength;
    this.parts.push([Buffer.from(Buffer.from(part)), isLast]);
    return true;
  }

  /** Returns the parts so far, and gives up their room. */
  take(): readonly [part: Buffer, isLast: boolean][] {
    const { parts } = this;
    waitingBytes -= this.bytes;
    this.bytes = 0;
    this.parts = [];
    return parts;
  }
}
