/** A flood beside a healthy application. Both are drawn from the kinds that the simulation of overload uses. */
import { fork, type Serializable } from 'node:child_process';
import { on } from 'node:events';
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { drawApplication, drawFlood } from '../../sim/overload/generated/kinds.ts';
import type { Random } from '../../../harness/random.ts';
import type { ApplicationOrder } from './application-main.ts';
import type { Deployment } from './deployment.ts';
import type { FloodOrder } from './flood-main.ts';
import { TTL_MS } from './history.ts';

/** The small size must pass on any machine, however busy. */
const SIZES = {
  small: { locks: 500, jobRate: 100, ttlMsMin: TTL_MS, connections: 50, opsPerMs: 2, ms: 4_000 },
  full: { locks: 20_000, jobRate: 1_000, ttlMsMin: 0, connections: 2_000, opsPerMs: 60, ms: 12_000 },
};
export type FloodSize = keyof typeof SIZES;

/** Calls `meanwhile` during the flood. Returns the broken promises. */
export async function runFlood(
  { urls, secrets }: Deployment,
  random: Random,
  size: FloodSize,
  meanwhile: () => Promise<void>,
): Promise<string[]> {
  const { locks, jobRate, ttlMsMin, connections, opsPerMs, ms } = SIZES[size];
  const [application, kind] = [drawApplication(random, locks, jobRate), drawFlood(random, connections)];
  const prefix = random.hex(4);
  console.log(`  ${JSON.stringify(application)}\n  ${JSON.stringify(kind)}`);
  const [healthy, flood] = [start('application-main.ts'), start('flood-main.ts')];
  try {
    await healthy.ask({
      kind: { ...application, ttlMs: Math.max(ttlMsMin, application.ttlMs) },
      prefix,
      urls: random.shuffled(urls),
      key: secrets.holder.key,
    } satisfies ApplicationOrder);
    const order: FloodOrder = { kind, prefix, urls, key: secrets.flood.key, ms, opsPerMs };
    const [outcomes] = await Promise.all([
      flood.ask<Record<string, number>>(order),
      pause(random.below(ms / 2)).then(meanwhile),
    ]);
    const errors = await healthy.ask<string[]>('stop');
    console.log(
      `  the flood got ${JSON.stringify(outcomes)}, the application ${errors.join('; ') || 'no error'}`,
    );
    if (outcomes['bad_request'] > 0 || outcomes['forbidden'] > 0) errors.push('the flood is invalid');
    return errors.map((error) => `${new Date().toISOString()} beside a flood of ${kind.op}: ${error}`);
  } finally {
    healthy.kill();
    flood.kill();
  }
}

/** Starts a program of this folder, which replies to each message with one of its own. */
function start(file: string): { ask<Reply>(message: Serializable): Promise<Reply>; kill(): void } {
  const child = fork(new URL(file, import.meta.url));
  killAtExit(child);
  const replies = on(child, 'message', { close: ['close'] });
  return {
    kill: () => void child.kill(),
    async ask(message) {
      if (child.connected) child.send(message);
      const { done, value } = await replies.next();
      if (done) throw new Error(`${file} ended with ${child.signalCode ?? child.exitCode}`);
      return value[0];
    },
  };
}
