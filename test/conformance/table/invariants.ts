/**
 * What docs/guides/clients.md and client.md promise in every cell of the table: what is kept meanwhile, when a
 * call ends, what it reports, and when the process may exit. All cells of a condition take each step together:
 *
 *   prepare ─► start a call that will expire ─► the condition begins ─► meanwhile ─► it ends ─► afterwards
 */
import { expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { FINISH_MS, LINGER_AGAIN_MS, TIMEOUT_MS } from '../../../src/client/limits.ts';
import { Held } from '../driver.ts';
import { Call, type Cell } from './cell.ts';
import type { Course } from './conditions.ts';
import type { Feature, Work } from './features.ts';
import { WITNESS } from './service.ts';

/** What becomes of a feature's calls without a time limit. */
export type Fate =
  /** They succeed under the condition. */
  | 'served'
  /** The earlier ones succeed under the condition, and the later ones after it. */
  | 'resumed'
  /** They succeed once the condition has ended. */
  | 'postponed'
  /** They keep trying, and the client's locks expire. */
  | 'stranded'
  | 'closed';

export interface Expected {
  readonly fate: Fate;
  /** The codes with which the condition may end a call that has a time limit. */
  readonly errors: readonly string[];
  /** Whether acquires of other locks, beside the feature, must succeed. */
  readonly servesOthers: boolean;
  /** Whether the client loses contact with some locks, which a watch with a timeout must report. */
  readonly losesContact?: true;
}

/** Allows for a busy machine, but not for a second timeout. */
const SLACK_MS = TIMEOUT_MS / 2;
const SHORT_WAIT_MS = 3_000;
const TTL_MS = 15_000;
const BYSTANDERS = 8;
const OTHER_ACQUIRES = 20;
/** With these, a wait ends when nothing is wrong with the service. */
const WAIT_ERRORS = ['wait_timeout', 'queue_full'];

/** The different outcomes of the calls, besides the allowed ones. */
function outcomesBesides(calls: readonly Call[], allowed: readonly string[]): string[] {
  const others = calls.filter(({ outcome }) => !allowed.includes(outcome));
  return [...new Map(others.map(({ outcome, message }) => [outcome, `${outcome} ${message}`])).values()];
}

async function expectEnd(calls: readonly Call[], outcomes: readonly string[], withinMs = Infinity) {
  await Promise.all(calls.map(({ ended }) => ended));
  expect(outcomesBesides(calls, outcomes), 'outcomes').toEqual([]);
  for (const { tookMs } of calls) expect(Math.round(tookMs), 'ms').toBeLessThan(withinMs + SLACK_MS);
}

export class Invariants {
  private readonly cell: Cell;
  private readonly feature: Feature;
  private readonly expected: Expected;
  private work!: Work;
  private readonly bystanders: Held[] = [];
  private expiring: Call | undefined;
  private later: readonly Call[] = [];
  private unblocking: Call | undefined;

  constructor(cell: Cell, feature: Feature, expected: Expected) {
    this.cell = cell;
    this.feature = feature;
    this.expected = expected;
  }

  async prepare(): Promise<void> {
    await this.cell.connect(this.feature.isDirect ?? false);
    // The first call also waits for the program to start.
    await this.cell.client.get(this.cell.name('first'));
    this.work = await this.feature.prepare(this.cell);
  }

  /** These locks have a short TTL, so they come after the load of all preparations. Their renewals are spread out. */
  async holdBystanders(): Promise<void> {
    const { cell } = this;
    for (; this.bystanders.length < BYSTANDERS; await pause(250))
      this.bystanders.push(
        await cell.client.acquire(cell.name(`bystander-${this.bystanders.length}`), { ttlMs: TTL_MS }),
      );
  }

  async startExpiring(): Promise<void> {
    this.expiring = await this.work.expiring?.(SHORT_WAIT_MS);
  }

  async meanwhile({ strike }: Course): Promise<void> {
    const { cell, expected, expiring } = this;
    const lasting = expected.fate !== 'closed' && pause(TTL_MS);
    this.later = this.work.later();
    await strike?.(cell);
    if (expected.fate === 'closed') await this.close();
    await Promise.all([
      cell.check('other acquires get their turn, or fail in time', () => this.acquireOthers()),
      cell.check('a watch with a timeout reports that it has lost contact', async () => {
        const { timedWatch } = this.work;
        if (timedWatch && expected.losesContact)
          await expectEnd([new Call(timedWatch.result)], ['unavailable'], (4 / 3) * TIMEOUT_MS);
      }),
      cell.check('a call ends within its wait and its timeout, and reports why', async () => {
        const errors = [...WAIT_ERRORS, ...expected.errors];
        if (expiring) await expectEnd([expiring], errors, SHORT_WAIT_MS + TIMEOUT_MS);
      }),
    ]);
    if (expected.fate === 'closed') return;
    await (expected.fate === 'stranded' ? this.keepTrying() : this.goOn());
    await lasting;
    if (expected.fate === 'stranded') return;
    await cell.check('held locks outlast the condition', async () => {
      const releases = this.bystanders.map((lock) => new Call(lock.release()));
      await expectEnd(releases, ['ok']);
    });
  }

  async afterwards(): Promise<void> {
    const { cell, expected } = this;
    if (this.unblocking) await this.complete();
    if (expected.fate !== 'stranded')
      await cell.check('nothing is left behind', () => this.expectNothingLeft());
    // The other drivers can't give up their open calls in another way.
    else if (cell.driver.language !== 'TypeScript') await this.close();
    else
      await cell.check('a session ends without a server', () => this.work.session?.release().catch(() => {}));
    await cell.check('the process can exit once it has no locks or open calls', async () => {
      const exit = new Call(cell.driver.finish());
      await expectEnd([exit], ['ok'], LINGER_AGAIN_MS);
      expect(await exit.result, cell.driver.stderr).toBe(0);
    });
  }

  private get unlimited(): Call[] {
    const { earlier, timedWatch } = this.work;
    return [...earlier, ...this.later, ...(timedWatch && !this.expected.losesContact ? [timedWatch] : [])];
  }

  private async acquireOthers(): Promise<void> {
    const { cell, expected } = this;
    const calls: Call<Held>[] = [];
    for (; calls.length < OTHER_ACQUIRES; await pause(250))
      calls.push(new Call(cell.client.acquire(cell.name(`other-${calls.length}`))));
    await Promise.allSettled(calls.map(async ({ result }) => (await result).release()));
    await expectEnd(calls, expected.servesOthers ? ['ok'] : ['ok', ...expected.errors], TIMEOUT_MS);
  }

  private async goOn(): Promise<void> {
    const { cell, work, expected } = this;
    await cell.check('waiting calls keep what they must, and no more', () => work.expectKept?.());
    // If the witness's locks are on a shard that is down, this ends only after the condition.
    this.unblocking = new Call(work.unblock());
    const due = { served: this.unlimited, resumed: work.earlier }[expected.fate as string] ?? [];
    await cell.check('calls succeed under the condition', () => expectEnd(due, ['ok']));
  }

  private async keepTrying(): Promise<void> {
    const { cell, feature } = this;
    await cell.check('locks signal their loss', () => this.expectLost('expired'));
    await cell.check('waits and watches keep trying, and log a warning with the cause', async () => {
      // "An outage causes one only while the client holds no locks."
      const isQuiet = cell.driver.language === 'TypeScript' && feature.holdsLocks;
      const hosts = cell.taps.map(({ url }) => new URL(url).host);
      if (!isQuiet) await until(() => hosts.some((host) => cell.driver.stderr.includes(host)));
      expect(outcomesBesides(this.unlimited, ['open'])).toEqual([]);
    });
  }

  private async close(): Promise<void> {
    const { cell, expected } = this;
    // Without a server, nothing but their TTLs would end the locks and sessions that a plain close leaves.
    const options = expected.fate === 'closed' ? { graceMs: 0 } : undefined;
    await cell.check('close takes half a second', () =>
      expectEnd([new Call(cell.client.close(options))], ['ok'], FINISH_MS),
    );
    await cell.check('calls fail with closed', () => expectEnd(this.unlimited, ['closed']));
    if (expected.fate === 'closed') {
      await cell.check('locks signal their loss', () => this.expectLost('closed'));
      await cell.check('locks stay held until their holders release them', () => this.releaseAfterClose());
    }
    await cell.check('a closed client disconnects', () => until(() => cell.openLinks === 0));
  }

  private async releaseAfterClose(): Promise<void> {
    const { cell, bystanders, work } = this;
    for (const i of bystanders.keys())
      expect((await cell.service.witness.get(cell.name(`bystander-${i}`))).held).toBe(true);
    const releases = [...bystanders, ...(work.session ? [work.session] : [])].map((held) => held.release());
    await Promise.allSettled(releases);
  }

  private async expectLost(reason: string): Promise<void> {
    for (const lock of this.bystanders) expect(await lock.lost()).toBe(reason);
  }

  private async complete(): Promise<void> {
    const { cell, work, unlimited } = this;
    await cell.check('calls without a time limit outlast the condition', async () => {
      await expectEnd([this.unblocking!, ...unlimited], ['ok']);
      work.expectResults?.(await Promise.all(unlimited.map(({ result }) => result)));
    });
    await cell.check('the new locks are held until their release', async () => {
      const results = await Promise.all(
        unlimited.filter(({ outcome }) => outcome === 'ok').map(({ result }) => result),
      );
      await Promise.all(results.filter((one) => one instanceof Held).map((held) => held.release()));
      await work.session?.release();
    });
    await cell.check('a client keeps one socket, or one per URL with direct routing', () =>
      until(() => expect(cell.openLinks).toBeLessThanOrEqual(this.feature.isDirect ? cell.taps.length : 1)),
    );
  }

  /** Only the witness may still hold a lock, and nobody may wait. */
  private async expectNothingLeft(): Promise<void> {
    const { id, service } = this.cell;
    if (!this.unblocking) await this.work.unblock();
    await until(async () => {
      const left: string[] = [];
      for await (const { name, holders, queueLength } of service.witness.list({ prefix: `${id}/` }))
        if (queueLength > 0 || holders.some(({ owner }) => owner !== WITNESS)) left.push(name);
      expect(left).toEqual([]);
    });
  }
}
