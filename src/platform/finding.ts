/**
 * The result of a check of `holdfast doctor`, and the wrapper that limits a check in time and turns its
 * errors into results.
 */
import { ConfigError } from './config/error.ts';
import { withDeadline } from './deadline.ts';
import { LIMITS } from './limits.ts';

export interface Finding {
  /** What was checked, such as `etcd.version`. Scripts depend on these names. */
  readonly check: string;
  /** The shard, member, file or topic. Empty if the check has only one. */
  readonly subject: string;
  /** `fail`: something does not work. `warn`: it works now, but with a risk. */
  readonly status: 'ok' | 'warn' | 'fail';
  readonly message: string;
  /** What to do. Every warning and failure has one. */
  readonly fix?: string;
}

export class Check {
  private readonly check: string;
  private readonly subject: string;

  constructor(check: string, subject = '') {
    this.check = check;
    this.subject = subject;
  }

  ok(message: string): Finding {
    return { check: this.check, subject: this.subject, status: 'ok', message };
  }

  warn(message: string, fix: string): Finding {
    return { ...this.ok(message), status: 'warn', fix };
  }

  fail(message: string, fix: string): Finding {
    return { ...this.ok(message), status: 'fail', fix };
  }

  /** Reports an error. A ConfigError that says what is allowed brings its own fix. */
  failed(error: unknown, fix: string): Finding {
    const text = messageOf(error);
    const [message, allowed] = error instanceof ConfigError ? text.split('; allowed: ') : [text];
    return this.fail(message, allowed === undefined ? fix : `use ${allowed}`);
  }

  /** Never rejects. @param fix for an error of `work`, and for its timeout */
  async run(
    fix: string,
    work: () => Finding | Finding[] | Promise<Finding | Finding[]>,
    limitMs: number = LIMITS.doctorCheckMs,
  ): Promise<Finding[]> {
    try {
      return [
        await withDeadline(limitMs, `no result within ${limitMs / 1_000} s`, async () => work()),
      ].flat();
    } catch (error) {
      return [this.failed(error, fix)];
    }
  }
}

/** The error for a host name with several addresses has no message of its own. */
export function messageOf(error: unknown): string {
  const { message, errors = [] } = error as Partial<AggregateError>;
  return message || errors.map(messageOf).join(', ') || String(error);
}

/** Runs the checks concurrently, and returns their findings in order. */
export async function all(checks: readonly Promise<readonly Finding[]>[]): Promise<Finding[]> {
  return (await Promise.all(checks)).flat();
}

export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1];
}

/** Returns how long each of `count` calls took, in ms. Stops early if they are very slow. */
export async function timesOf(count: number, call: () => Promise<unknown>): Promise<number[]> {
  const times: number[] = [];
  const until = performance.now() + LIMITS.adminCallMs / 4;
  while (times.length < count && performance.now() < until) {
    const start = performance.now();
    await call();
    times.push(performance.now() - start);
  }
  return times;
}
