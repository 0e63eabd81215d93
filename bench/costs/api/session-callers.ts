/**
 * The load of sessions.ts: callers that take locks as fast as they can. It is a program of its own, because
 * Node reads the certificate authorities to trust at its start. A failed request ends it with an error.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Holdfast } from '../../../src/client/index.ts';

export type Usage = 'plain' | 'session' | 'short';

export interface CallersSettings {
  /** A WebSocket URL, with any API key as its password. */
  readonly url: string;
  readonly usage: Usage;
  readonly clients: number;
  readonly callers: number;
  readonly wait: number;
  readonly warmup: number;
  readonly seconds: number;
}

export interface CallersResult {
  /** Acquires and releases. Opening, renewing and ending a session count as overhead. */
  readonly ops: number;
  readonly fromWallMs: number;
  readonly toWallMs: number;
}

const LOCKS_PER_CALLER = 20;

const { url, usage, clients, callers, wait, warmup, seconds } = JSON.parse(
  process.argv[2],
) as CallersSettings;
const over = new AbortController();
let ops = 0;

async function runClient(client: number): Promise<void> {
  const { origin, password } = new URL(url);
  await using holdfast = new Holdfast({ url: origin.replace('ws', 'http'), apiKey: password || undefined });
  await using lasting = usage === 'session' ? await holdfast.session() : undefined;
  const runCaller = async (caller: number): Promise<void> => {
    while (!over.signal.aborted) {
      const short = usage === 'short' ? await holdfast.session() : undefined;
      const locks = short ?? lasting ?? holdfast;
      for (let i = 0; i < LOCKS_PER_CALLER; i++) {
        const lock = await locks.acquire(`order/${client}/${caller}/${i}`, { waitMs: wait });
        await lock.release();
        ops += 2;
      }
      await short?.end();
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => runCaller(caller)));
}

const running = Promise.all(Array.from({ length: clients }, (_, client) => runClient(client)));
await sleep(1_000 * warmup);
const [before, fromWallMs] = [ops, Date.now()];
await sleep(1_000 * seconds);
const result: CallersResult = { ops: ops - before, fromWallMs, toWallMs: Date.now() };
over.abort();
await running;
console.log(JSON.stringify(result));
