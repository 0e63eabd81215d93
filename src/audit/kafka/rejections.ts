/**
 * Publishes rejected requests to a separate topic. The topic is lossy: it has per-second counts and a few
 * sample requests, and messages that can't be sent are dropped.
 */
import type { RejectedRequest, RejectedRequests } from '../../worker/channel/rejected.ts';

export const REJECTIONS_TOPIC = 'holdfast.refusals';

export type RejectionCode = 'lock_held' | 'forbidden' | 'rate_limited';

/** The value of a message, apart from `version`, `lossy`, `time` and `process`. */
interface Report {
  readonly counts: Record<RejectionCode, number>;
  readonly samples: object[];
}

export class Rejections {
  private readonly process: string;
  private readonly send: (key: string, value: string) => Promise<void>;
  private report: Report = newReport();
  private isSending = false;

  /** @param process the process id, used as the message key */
  constructor(process: string, send: (key: string, value: string) => Promise<void>) {
    this.process = process;
    this.send = send;
  }

  add(code: RejectionCode, { count, samples }: RejectedRequests): void {
    this.report.counts[code] += count;
    this.report.samples.push(...samples.map((one) => sampleOf(code, one)));
  }

  /** Sends the rejections since the last call, or drops them if the previous message is still in flight. */
  async publish(wallMs: number): Promise<void> {
    const { counts, samples } = this.report;
    if (Object.values(counts).every((count) => count === 0)) return;
    this.report = newReport();
    if (this.isSending) return;
    this.isSending = true;
    const time = new Date(wallMs).toISOString();
    const value = { version: 1, lossy: true, time, process: this.process, counts, samples };
    try {
      await this.send(this.process, JSON.stringify(value));
    } catch {
      // The topic is lossy, so the message is dropped.
    }
    this.isSending = false;
  }
}

function newReport(): Report {
  return { counts: { lock_held: 0, forbidden: 0, rate_limited: 0 }, samples: [] };
}

function sampleOf(code: RejectionCode, { key, principal, owner }: RejectedRequest): object {
  const zero = key.indexOf('\0');
  return {
    code,
    ...(zero >= 0 && { namespace: key.slice(0, zero) }),
    lock: key.slice(zero + 1),
    ...(principal !== '' && { principal }),
    ...(owner !== '' && { owner }),
  };
}
