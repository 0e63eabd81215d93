/** Runs clients that know all three addresses through one fault and its healing, and reports what they saw. */
import assert from 'node:assert/strict';
import { systemHost } from '../../src/client/host.ts';
import { http } from '../../src/client/http-link.ts';
import { Holdfast, type Lock } from '../../src/client/index.ts';
import { checkClaims } from '../chaos/checker.ts';
import { Contenders } from '../chaos/contenders.ts';
import { MACHINES } from '../guide.ts';
import { checkLinearizable } from '../proofs/porcupine.ts';
import { pause } from '../servers/holdfast.ts';
import { type Fault, LAGGING, VICTIM } from './faults.ts';
import { type Machines, urlOf } from './machines.ts';

const TTL_MS = 10_000;
const HOLDERS = 36;
const CALLERS = 12;
const CALL_EVERY_MS = 400;
/** Every lock needs a renewal in this time. */
const FAULT_MS = 15_000;
const LAG_MS = 4_000;
/** An acquire takes milliseconds, but a busy machine may pause a process for almost this long. */
export const NORMAL_MS = 1_000;

/** An acquire of a free lock. */
export interface Call {
  readonly name: string;
  /** Since the fault began. */
  readonly sentAtMs: number;
  readonly tookMs: number;
  readonly error?: string;
}

export interface FaultReport {
  /** The wall clock's time, for reading the logs. */
  readonly beganAt: string;
  readonly healedAtMs: number;
  readonly lost: readonly string[];
  readonly calls: readonly Call[];
  /** Of one more acquire by each caller, once every machine has its share of the slots again. */
  readonly errorsAfterHealing: readonly string[];
  /** How many claims the competing clients had, and what was wrong with them. */
  readonly claims: number;
  readonly violations: readonly string[];
}

export async function runFault(machines: Machines, fault: Fault): Promise<FaultReport> {
  const { hosts } = machines;
  const contenders = new Contenders({
    wsUrl: (socket, tries) => `${urlOf(MACHINES[(socket + tries) % 3]).replace('http', 'ws')}/v1/ws`,
    headers: machines.headers,
    names: Array.from({ length: 9 }, (_, i) => `contended-${i}`),
    sockets: 3,
    clientsPerSocket: 1,
    ttlMs: 2_000,
    responseMs: 3_000,
  });
  contenders.start();
  const stop = new AbortController();
  const callers = Array.from({ length: CALLERS }, (_, i) => newClient(machines, i));
  const calling = callers.map((client, i) => keepCalling(client, i, stop.signal));
  const locks = await Promise.all(Array.from({ length: HOLDERS }, (_, i) => hold(machines, i)));

  await (fault.losesPower ? hosts.powerOff(VICTIM) : hosts.filter(fault.rules));
  const [beganAt, beganAtMs] = [new Date().toISOString(), Math.round(performance.now())];
  await pause(FAULT_MS);
  if (fault.lags) {
    await hosts.filter(LAGGING);
    if (fault.losesPower) await machines.boot(VICTIM);
    await pause(LAG_MS);
  }
  await hosts.filter([]);
  await machines.balanced();

  stop.abort();
  const [calls, lost] = await Promise.all([
    Promise.all(calling),
    Promise.all(locks.map(lossOf)),
    contenders.stop(),
  ]);
  const lastCalls = await Promise.all(callers.map((client, i) => acquireFree(client, `healed-${i}`)));
  const { wrong, held, history } = contenders;
  return {
    beganAt,
    healedAtMs: FAULT_MS,
    lost: lost.flat(),
    calls: calls.flat().map((call) => ({ ...call, sentAtMs: call.sentAtMs - beganAtMs })),
    errorsAfterHealing: lastCalls.flatMap(({ error }) => error ?? []),
    claims: held.length,
    violations: [...wrong, ...checkClaims(held), ...(await checkLinearizable(history))],
  };
}

const transportOf = (client: number): string => ['http', 'socket', 'direct', 'socket'][client % 4];

function newClient({ apiKey }: Machines, i: number): Holdfast {
  const options = { url: MACHINES.map(urlOf), apiKey };
  if (transportOf(i) !== 'direct')
    return new Holdfast({ ...options, ...(transportOf(i) === 'http' && { transport: http }) });
  const warn = (message: string): void => assert.doesNotMatch(message, /no direct routing/);
  return new Holdfast({ ...options, routing: 'direct' }, { ...systemHost(), warn });
}

/** The renewals are spread out, so that the fault meets one just when it is due. */
async function hold(machines: Machines, i: number): Promise<Lock> {
  await pause((i * TTL_MS) / 3 / HOLDERS);
  return newClient(machines, i).acquire(`held-${transportOf(i)}-${i}`, { ttlMs: TTL_MS });
}

async function lossOf(lock: Lock): Promise<string[]> {
  try {
    lock.signal.throwIfAborted();
    await lock.renew();
    return [];
  } catch (error) {
    return [`${lock.name}: ${String(error)}`];
  }
}

/** Calls at a fixed rate, so that a delayed call does not hide the next ones. */
async function keepCalling(client: Holdfast, i: number, stop: AbortSignal): Promise<Call[]> {
  const calls: Promise<Call>[] = [];
  await pause((i * CALL_EVERY_MS) / CALLERS);
  while (!stop.aborted) {
    calls.push(acquireFree(client, `free-${transportOf(i)}-${i}-${calls.length}`));
    await pause(CALL_EVERY_MS);
  }
  return Promise.all(calls);
}

async function acquireFree(client: Holdfast, name: string): Promise<Call> {
  const sentAtMs = Math.round(performance.now());
  const timed = (): Call => ({ name, sentAtMs, tookMs: Math.round(performance.now()) - sentAtMs });
  try {
    return await client.using(name, { ttlMs: TTL_MS }, async () => timed());
  } catch (error) {
    return { ...timed(), error: String(error) };
  }
}
