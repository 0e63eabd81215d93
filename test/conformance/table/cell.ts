/** One feature in one language: a program of its own, whose client reaches the service through taps. */
import { until } from '../../../harness/patience.ts';
import { TIMEOUT_MS } from '../../../src/client/limits.ts';
import { type Client, Driver, type Language } from '../driver.ts';
import { Tap } from '../tap.ts';
import type { Service } from './service.ts';

/** A step that takes this long hangs. */
const STEP_MS = 90_000;

/** Watches a call of the program, which the test may await much later. */
export class Call<T = unknown> {
  readonly result: Promise<T>;
  /** Never rejects. */
  readonly ended: Promise<unknown>;
  /** `open`, `ok`, or the code of the error. */
  outcome = 'open';
  message = '';
  tookMs = 0;

  constructor(result: Promise<T>) {
    const startedAt = performance.now();
    const end = (outcome: string, message = '') =>
      Object.assign(this, { outcome, message, tookMs: performance.now() - startedAt });
    this.result = result;
    this.ended = result.then(
      () => end('ok'),
      (error) => end(error.code ?? error.message, error.message),
    );
  }
}

export class Cell {
  /** Its principal, and the prefix of its locks. */
  readonly id: string;
  readonly service: Service;
  readonly driver: Driver;
  client!: Client;
  taps: Tap[] = [];
  /** The invariants that did not hold. */
  readonly violations: string[] = [];

  constructor(id: string, service: Service, language: Language) {
    this.id = id;
    this.service = service;
    this.driver = new Driver(language, '');
  }

  async connect(isDirect: boolean): Promise<void> {
    const { ports, ownerPorts } = this.service;
    this.taps = await Promise.all((isDirect ? ownerPorts : ports).map((port) => Tap.start(port)));
    for (const tap of this.taps) tap.passesCloses = true;
    this.client = await this.driver.client({
      urls: this.taps.map(({ url }) => url),
      apiKey: this.service.keyOf(this.id),
      timeoutMs: TIMEOUT_MS,
      routing: isDirect ? 'direct' : undefined,
    });
  }

  /** Names sort by their labels. If a shard will be down, `isDown` says whether this one is on it. */
  name(label: string, isDown = false): string {
    for (let suffix = 0; ; suffix++) {
      const name = `${this.id}/${label}/${suffix}`;
      if ((this.service.isDown?.(name) ?? isDown) === isDown) return name;
    }
  }

  /** Returns sorted names. Every third is on the shard that will be down, beginning with the third. */
  names(label: string, count: number): string[] {
    return Array.from({ length: count }, (_, i) =>
      this.name(`${label}/${String(i).padStart(4, '0')}`, i % 3 === 2),
    );
  }

  get openLinks(): number {
    return this.taps.reduce((sum, tap) => sum + tap.openLinks, 0);
  }

  async queueLength(name: string): Promise<number> {
    return (await this.service.witness.get(name)).queueLength;
  }

  /** A call with a short wait may have ended before a slow machine sees it in the queue. */
  async untilQueued(name: string, call: Call): Promise<void> {
    await until(async () => call.outcome !== 'open' || (await this.queueLength(name)) > 0);
  }

  /** Records a failure or a hang instead of throwing, so that one run reports every violation. */
  async check(invariant: string, step: () => unknown): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const hang = new Promise((_, reject) => (timer = setTimeout(reject, STEP_MS, new Error('it hangs'))));
    try {
      await Promise.race([step(), hang]);
    } catch (error) {
      const { message, actual } = error as Error & { actual?: unknown };
      this.violations.push(`${invariant}: ${message} ${JSON.stringify(actual)?.slice(0, 500) ?? ''}`);
    } finally {
      clearTimeout(timer);
    }
  }

  async stop(): Promise<void> {
    await this.driver.stop();
    for (const tap of this.taps) tap.stop();
  }
}
