/** Counts rejected requests and keeps a few of them, for the audit trail's topic of rejections. */
import { LIMITS } from '../../platform/limits.ts';
import { type Op, SESSION_KEY } from '../../platform/op.ts';

export interface RejectedRequest {
  /** As in a slot: `namespace \0` before the name, outside the namespace `default`. A session has no name, because its id is a secret. */
  readonly key: string;
  readonly principal: string;
  readonly owner: string;
}

export interface RejectedRequests {
  readonly count: number;
  /** The first of them, at most LIMITS.rejectedSamplesMax. */
  readonly samples: readonly RejectedRequest[];
}

export class Rejected {
  private count = 0;
  private samples: RejectedRequest[] = [];

  see({ bytes, keyAt, keyLength, principalAt, principalLength, ownerAt, ownerLength }: Op): void {
    this.count++;
    if (this.samples.length === LIMITS.rejectedSamplesMax) return;
    const text = (at: number, length: number): string =>
      Buffer.from(bytes.buffer, bytes.byteOffset + at, length).toString();
    this.samples.push({
      key: text(keyAt, keyLength).split(String.fromCharCode(SESSION_KEY))[0],
      principal: text(principalAt, principalLength),
      owner: text(ownerAt, ownerLength),
    });
  }

  /** Returns the rejections since the last call; undefined: there were none. */
  take(): RejectedRequests | undefined {
    if (this.count === 0) return undefined;
    const { count, samples } = this;
    this.count = 0;
    this.samples = [];
    return { count, samples };
  }
}
