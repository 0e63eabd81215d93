/**
 * The healthy application beside a flood. It has a process of its own, because the soak test's other clients and
 * checks would delay its renewals.
 *
 *   gets its order ─► reports that it holds its locks ─► works until the next message ─► reports its errors
 */
import { once } from 'node:events';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast, type Lock } from '../../../src/client/index.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { ApplicationKind } from '../../sim/overload/generated/kinds.ts';
import { TTL_MS } from './history.ts';

export interface ApplicationOrder {
  readonly kind: ApplicationKind;
  readonly prefix: string;
  readonly urls: string[];
  readonly key: string;
}

const ACQUIRES_AT_ONCE = 500;
const PERMITS = 20;
const JOB_STEP_MS = 100;

/** Returns the broken promises. */
async function run({ kind, prefix, urls, key }: ApplicationOrder): Promise<string[]> {
  // The client has no JSON protocol, so such an application uses the binary one.
  const client = new Holdfast({
    url: urls,
    apiKey: key,
    ttlMs: kind.ttlMs,
    timeoutMs: TTL_MS,
    ...(kind.transport === 'http' && { transport: http }),
  });
  const held = await acquireAll(client, kind, prefix);
  let isOver = false;
  const stopped = once(process, 'message').then(() => (isOver = true));
  process.send!('holding');
  const errors = await work(client, kind, held[0].name, () => isOver);
  await stopped;
  const lost = held.filter(({ signal }) => signal.aborted).length;
  if (lost > 0) errors.push(`${lost} of ${held.length} locks were lost`);
  await client.close({ releaseLocks: true });
  return errors;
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

const [order] = (await once(process, 'message')) as [ApplicationOrder];
process.send!(await run(order), () => process.exit());
