/** A flood beside a healthy application. Both are drawn from the kinds that the simulation of overload uses. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { http } from '../../src/client/http-link.ts';
import { Holdfast, type Lock } from '../../src/client/index.ts';
import { pause } from '../../harness/servers/holdfast.ts';
import { type ApplicationKind, drawApplication, drawFlood } from '../sim/overload/generated/kinds.ts';
import type { Random } from '../../harness/random.ts';
import type { Deployment } from './deployment.ts';
import type { FloodOrder } from './flood-main.ts';
import { TTL_MS } from './history.ts';

/** The small size must pass on any machine, however busy. */
const SIZES = {
  small: { locks: 500, jobRate: 100, ttlMsMin: TTL_MS, connections: 50, opsPerMs: 2, ms: 4_000 },
  full: { locks: 20_000, jobRate: 1_000, ttlMsMin: 0, connections: 2_000, opsPerMs: 60, ms: 12_000 },
};
export type FloodSize = keyof typeof SIZES;

const ACQUIRES_AT_ONCE = 500;
const PERMITS = 20;
const JOB_STEP_MS = 100;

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
  // The client has no JSON protocol, so such an application uses the binary one.
  const client = new Holdfast({
    url: random.shuffled(urls),
    apiKey: secrets.holder.key,
    ttlMs: Math.max(ttlMsMin, application.ttlMs),
    timeoutMs: TTL_MS,
    ...(application.transport === 'http' && { transport: http }),
  });
  try {
    const held = await acquireAll(client, application, prefix);
    let isOver = false;
    const order = { kind, prefix, urls, key: secrets.flood.key, ms, opsPerMs };
    const flooded = Promise.all([flood(order), pause(random.below(ms / 2)).then(meanwhile)]).finally(
      () => (isOver = true),
    );
    const [[outcomes], errors] = await Promise.all([
      flooded,
      work(client, application, held[0].name, () => isOver),
    ]);
    console.log(`  the flood got ${JSON.stringify(outcomes)}`);
    const lost = held.filter(({ signal }) => signal.aborted).length;
    if (lost > 0) errors.push(`${lost} of ${held.length} locks were lost`);
    if (outcomes['bad_request'] > 0 || outcomes['forbidden'] > 0) errors.push('the flood is invalid');
    return errors.map((error) => `${new Date().toISOString()} beside a flood of ${kind.op}: ${error}`);
  } finally {
    await client.close();
  }
}

async function flood(order: FloodOrder): Promise<Record<string, number>> {
  const child = fork(new URL('./flood-main.js', import.meta.url));
  killAtExit(child);
  let outcomes: Record<string, number> | undefined;
  child.on('message', (message: typeof outcomes) => (outcomes = message)).send(order);
  await once(child, 'close');
  if (outcomes === undefined) throw new Error(`the flood ended with ${child.signalCode ?? child.exitCode}`);
  return outcomes;
}

async function acquireAll(
  client: Holdfast,
  { holds, locks }: ApplicationKind,
  prefix: string,
): Promise<Lock[]> {
  const sessions: ReturnType<Holdfast['session']>[] = [];
  const acquire = async (i: number): Promise<Lock> => {
    if (holds === 'locks') return client.acquire(`${prefix}/${i}`);
    if (holds === 'permits')
      return client.semaphore(`${prefix}/${Math.floor(i / PERMITS)}`, PERMITS).acquire();
    return (await (sessions[holds === 'session' ? 0 : i >> 2] ??= client.session())).acquire(
      `${prefix}/${i}`,
    );
  };
  const held: Lock[] = [];
  while (held.length < locks) {
    const length = Math.min(ACQUIRES_AT_ONCE, locks - held.length);
    held.push(...(await Promise.all(Array.from({ length }, (_, i) => acquire(held.length + i)))));
  }
  return held;
}

/** Runs the application's jobs, and its waiters for the lock `name`. Returns their distinct errors. */
async function work(
  client: Holdfast,
  { holds, waiters, jobRate }: ApplicationKind,
  name: string,
  isOver: () => boolean,
): Promise<string[]> {
  const errors = new Set<string>();
  const repeat = async (acquire: () => Promise<Lock | null>): Promise<void> => {
    for (; !isOver(); await pause(JOB_STEP_MS))
      await acquire()
        .then((lock) => lock?.release())
        .catch((error: Error) => errors.add(error.message));
  };
  const options = { waitMs: TTL_MS / 2 };
  const wait = () =>
    holds === 'permits'
      ? client.semaphore(name, PERMITS).tryAcquire(options)
      : client.tryAcquire(name, options);
  await Promise.all([
    ...Array.from({ length: waiters }, () => repeat(wait)),
    ...Array.from({ length: (jobRate * JOB_STEP_MS) / 1_000 }, (_, i) =>
      repeat(() => client.tryAcquire(`${name}/job-${i}`)),
    ),
  ]);
  return [...errors];
}
