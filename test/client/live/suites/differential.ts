/**
 * Makes the same random calls, valid and invalid, to the real server and to the fake service, and compares
 * the results. `HOLDFAST_SEED` sets the first seed, and `HOLDFAST_SEEDS` the number of runs.
 */
import { expect, test } from 'vitest';
import type { AcquireOptions, Holdfast, Lock, LockState, Session } from '../../../../src/client/index.ts';
import { Chance } from '../../chance.ts';
import { type Service, EVENTUALLY, useServices } from '../server.ts';
import { until } from '../../../../harness/patience.ts';

const FIRST_SEED = Number(process.env['HOLDFAST_SEED'] ?? 1);
const SEEDS = Number(process.env['HOLDFAST_SEEDS'] ?? 8);
const STEPS = 150;
/** No TTL, wait or lock delay ends during a run. */
const LONG_MS = 300_000;
const ODD_TEXTS = [
  '',
  '.',
  '..',
  'a\n',
  '\x7f',
  '\x85',
  '\ufeffé😀',
  '\ud800',
  ' +&%',
  'é'.repeat(129),
  'é'.repeat(257),
];
const ODD_TOKENS = ['', 'x'.repeat(16), 'x'.repeat(21), 'a.b~c-d_'.repeat(3), '+'.repeat(22), 'x'.repeat(64)];
const MODES: readonly AcquireOptions[] = [
  {},
  {},
  { mode: 'shared' },
  { mode: 'shared' },
  { mode: 'semaphore', limit: 2 },
  { mode: 'semaphore', limit: 3 },
  { mode: 'semaphore', limit: 3, permits: 2 },
];
/** Their values differ between services, so only their presence is compared. */
const VARYING = ['fencingToken', 'expiresInMs', 'delayEndsInMs', 'revision'];

const services = useServices();

class Run extends Chance {
  readonly log: string[] = [];
  private readonly client: Holdfast;
  private readonly prefix: string;
  private readonly names: string[];
  /** By the step that requested them, because the order of simultaneous grants is not defined. */
  private readonly locks: Lock[] = [];
  private readonly sources: (Holdfast | Session)[] = [];
  private readonly sessions: Session[] = [];
  private readonly outcomes: string[] = [];
  private readonly waits = new Map<AbortController, Holdfast | Session>();

  constructor(service: Service, seed: number) {
    super(seed);
    this.client = service.client({ ttlMs: LONG_MS });
    this.prefix = `differential/${seed}/`;
    this.names = ['a', 'b'].map((name) => this.prefix + name);
  }

  async play(): Promise<string[]> {
    this.sessions.push(await this.client.session());
    this.locks.push(await this.client.acquire(this.names[0]));
    for (let step = 1; step <= STEPS; step++) {
      const [name, call] = this.pick(Object.entries(this.calls(step)));
      const result = await outcomeOf(call);
      let states: LockState[] = [];
      await until(async () => {
        const open = this.waits.size;
        states = await Promise.all(this.names.map((one) => this.client.get(one)));
        return open === this.waits.size && open === states.reduce((sum, one) => sum + one.queueLength, 0);
      }, EVENTUALLY);
      const waits = this.outcomes.splice(0).sort().join();
      this.log.push(`${step} ${name}: ${result}; waits: ${waits}; ${await outcomeOf(() => states)}`);
    }
    await this.client.close({ graceMs: 0, releaseLocks: true });
    return this.log;
  }

  private calls(step: number): Record<string, () => unknown> {
    const { client } = this;
    const lock = this.pick(this.locks.filter(Boolean).slice(-4));
    const session = this.pick(this.sessions.slice(-2));
    const name = this.mostly(this.pick(this.names), ['', '..', ...ODD_TEXTS.map((end) => this.prefix + end)]);
    const lockToken = this.mostly(lock.lockToken, ODD_TOKENS);
    const owner = this.mostly(this.pick(['ann', 'bob']), ODD_TEXTS);
    const metadata = this.mostly<never>(undefined!, [
      { step },
      {},
      [],
      null,
      { a: 'é'.repeat(600) },
    ] as never[]);
    const options = { ...this.pick(MODES), owner, metadata, lockDelayMs: this.random() < 0.02 ? LONG_MS : 0 };
    const source = (this.sources[step] = this.mostly<Holdfast | Session>(client, [session]));
    return {
      acquire: async () => void (this.locks[step] = await source.acquire(name, options)),
      wait: () => this.wait(step, source, options),
      waitShared: () => this.wait(step, source, { mode: 'shared', owner: `${step}` }),
      waitExclusive: () => this.wait(step, source, { owner: `${step}` }),
      cancel: () => this.pick([...this.waits.keys()])?.abort({ code: 'aborted' }),
      release: () => lock.release(),
      releaseByToken: () => client.release(lock.name, lockToken),
      renew: () =>
        client.renew(lock.name, lockToken, { metadata, ttlMs: this.pick([undefined, 2 * LONG_MS]) }),
      downgrade: () => lock.downgrade(),
      verify: () => client.verify(lock.name, this.pick([lock.fencingToken, { lockToken }])),
      force: () => client.forceRelease(name, { reason: owner }),
      forceOne: () => client.forceRelease(lock.name, { reason: 'test', fencingToken: lock.fencingToken }),
      open: async () => void this.sessions.push(await client.session({ owner })),
      end: () => session.end().finally(() => this.untilEnded(session)),
      list: () => this.list(this.pick([undefined, owner])),
    };
  }

  private wait(step: number, source: Holdfast | Session, options: AcquireOptions): void {
    const aborter = new AbortController();
    const name = this.pick(this.names);
    this.waits.set(aborter, source);
    void outcomeOf(async () => {
      this.locks[step] = await source.acquire(name, { ...options, waitMs: LONG_MS, signal: aborter.signal });
    }).then((outcome) => {
      this.outcomes.push(`${step} ${outcome}`);
      this.waits.delete(aborter);
    });
  }

  /** A session that was lost before is ended in the background. */
  private async untilEnded(session: Session): Promise<void> {
    for (const lock of this.locks.filter((_, step) => this.sources[step] === session)) {
      await until(async () => !(await this.client.verify(lock.name, lock)).current, EVENTUALLY);
    }
    await until(() => ![...this.waits.values()].includes(session), EVENTUALLY);
  }

  private async list(owner: string | undefined): Promise<LockState[]> {
    const prefix = this.prefix + this.mostly('', ODD_TEXTS);
    const limit = this.mostly(2, [0, 1.5, 1_000, 1_001]);
    const cursor = this.mostly(undefined, ['', 'page-2']);
    const states: LockState[] = [];
    for await (const state of this.client.list({ prefix, owner, limit, cursor })) states.push(state);
    return states.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  private mostly<T>(usual: T, others: readonly T[]): T {
    return this.random() < 0.75 ? usual : this.pick(others);
  }
}

async function outcomeOf(call: () => unknown): Promise<string> {
  const outcome = await Promise.resolve()
    .then(call)
    .catch(({ code, reason, retryable, holder, queueLength }) => ({
      code,
      reason,
      retryable,
      holder,
      queueLength,
    }));
  return JSON.stringify(outcome ?? 'done', (key, value) => {
    if (VARYING.includes(key)) return true;
    // The client's LockState lacks this field of a list, and so does the fake.
    if (key === 'heldMs') return undefined;
    return value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value;
  });
}

test.concurrent.each(Array.from({ length: SEEDS }, (_, i) => FIRST_SEED + i))(
  'the fake service gives the results of the real server, seed %d',
  async (seed) => {
    const [real, fake] = await Promise.all(services.map(([, service]) => new Run(service, seed).play()));
    for (const [i, line] of real.entries()) expect(fake[i], `after ${real[i - 1]}`).toBe(line);
  },
);
