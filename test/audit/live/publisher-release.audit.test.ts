/** Upgrades and rollbacks in virtual time, with the publisher's own code of the last release that published alone. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, it, vi } from 'vitest';
import type { ChainedEvent } from '../copying-chain.ts';
import type { Timer } from '../../../src/platform/clock.ts';
import { textOf } from '../../servers/audit-events.ts';
import { provideRelease } from '../../servers/release.ts';
import { IDENTITY, type TrailProcess } from '../trail-cluster.ts';
import { runWithFaults } from '../trail-faults.ts';

const SEEDS = Array.from({ length: Number(process.env.HOLDFAST_AUDIT_SEEDS ?? 8) }, (_, i) => i + 1);

/** The exports of the release's modules. */
let old: any;
/** The process that has just announced that it publishes. It starts its heartbeat next. */
let elected: TrailProcess;

beforeAll(async () => {
  const { path } = await provideRelease('71d64cba');
  const urls = ['audit/kafka/publisher.js', 'storage/store.js'].map((file) =>
    pathToFileURL(join(path, 'dist', file)),
  );
  old = Object.assign({}, ...(await Promise.all(urls.map(({ href }) => import(href)))));
  vi.stubGlobal('setInterval', (run: () => void, ms: number): Timer => {
    const { clock } = elected;
    const repeat = (): void => ((timer = clock.after(ms, repeat)), run());
    let timer = clock.after(ms, repeat);
    return { cancel: () => timer.cancel() };
  });
  vi.stubGlobal('clearInterval', (timer: Timer) => timer.cancel());
});
afterAll(() => void vi.unstubAllGlobals());

function runRelease(process: TrailProcess): void {
  let undelivered: ChainedEvent[] | undefined;
  const producer = {
    // If it is stopped while a send fails, the release skips those events and sends later ones. No other
    // version can make up for that, so Kafka stays unreachable for such a process.
    send: async (events: ChainedEvent[]) => {
      if (events !== (undelivered ??= events)) throw new Error('no response from Kafka');
      await process.send(events.map(textOf));
      undelivered = undefined;
    },
    sendHeads: () => process.send([]),
    close: async () => {},
  };
  const events = Object.assign(process.stageOf('kafka'), { report: () => (elected = process) });
  // The release recognizes only its own class of errors.
  const rethrow = ({ outcome, message }: any): never => {
    throw new old.ShardError(outcome, message);
  };
  const stores = process.connections.map((store: any) => ({
    name: store.name,
    engine: store.engine,
    ...Object.fromEntries(
      ['get', 'range', 'txn'].map((call) => [
        call,
        (...args: unknown[]) => store[call](...args).catch(rethrow),
      ]),
    ),
  }));
  const stages = { events, heads: process.stageOf('heads') };
  const publisher = new old.Publisher(stores, IDENTITY, process.id, producer, process.clock, stages);
  const ended = publisher.run();
  process.stop = () => publisher.stop().then(() => ended);
}

it.each(SEEDS)('no event is lost and no chain breaks while the versions take turns (seed %i)', (seed) =>
  runWithFaults(seed, runRelease),
);
