/** The steps of a workload, and what follows from them: how many ops they send, and which locks they hold. Pure. */
import { sum } from './results/statistics.ts';

export type Call =
  'acquire' | 'renew' | 'release' | 'get' | 'cached' | 'session.open' | 'session.keepalive' | 'session.end';

export interface Lock {
  readonly mode: 'exclusive' | 'shared' | 'semaphore';
  /** The number of permits of a semaphore; otherwise 0. */
  readonly limit: number;
  /** 0 fails at once if the lock is held. */
  readonly waitMs: number;
  readonly ttlMs: number;
}

export interface CallStep extends Lock {
  readonly call: Call;
  /** The number of names on which the call is made at once. */
  readonly times: number;
}

/** A pause whose length in ms is uniformly distributed between the two values. */
export interface HoldStep {
  readonly call: 'hold';
  readonly ms: readonly [number, number];
}

export type Step = CallStep | HoldStep;

/** With `own`, each client has private names. */
export type Popularity = 'own' | 'uniform' | { readonly zipf: number };

export interface Part {
  readonly weight: number;
  /** The names that no other part uses. Without them, it uses the workload's. */
  readonly pool?: { readonly popularity: Popularity; readonly names: number | undefined };
  /** The setup, which runs once for every name before the load starts. */
  readonly before: readonly CallStep[];
  readonly cycle: readonly Step[];
  readonly after: readonly CallStep[];
}

interface Parts {
  readonly parts: readonly Part[];
}

export function isCall(step: Step): step is CallStep {
  return step.call !== 'hold';
}

/** The steps that precede step `i` of a cycle that has run before. */
function stepsUntil({ before, cycle }: Pick<Part, 'before' | 'cycle'>, i: number): Step[] {
  const repeats = cycle.some(({ call }) => call === 'release' || call === 'session.end');
  return [...before, ...(repeats ? cycle : []), ...cycle.slice(0, i)];
}

export function isIdleHold(part: Part, i: number): boolean {
  const earlier = stepsUntil(part, i);
  return part.cycle[i].call === 'hold' && heldAfter(earlier) === 0 && !isInSession(earlier);
}

function isInSession(steps: readonly Step[]): boolean {
  return (
    steps.findLast(({ call }) => call === 'session.open' || call === 'session.end')?.call === 'session.open'
  );
}

/** The number of locks that a client holds after the steps. */
export function heldAfter(steps: readonly Step[]): number {
  let held = 0;
  for (const step of steps) {
    if (step.call === 'acquire') held += step.times;
    if (step.call === 'release' || step.call === 'session.end') held = 0;
  }
  return held;
}

/** The private names that a client needs for all the locks that it holds at once. */
export function namesAtOnce(parts: readonly Part[]): number {
  const acquires = stepsOf({ parts }).map((step) => (step.call === 'acquire' ? step.times : 1));
  return Math.max(1, ...acquires, ...parts.map(({ before }) => heldAfter(before)));
}

/** Whether the clients of a part contend for names that it has declared itself. */
export function hasSharedPool({ parts }: Parts): boolean {
  return parts.some(({ pool }) => pool !== undefined && pool.popularity !== 'own');
}

export function stepsOf({ parts }: Parts): Step[] {
  return parts.flatMap(({ before, cycle, after }) => [...before, ...cycle, ...after]);
}

export function hasSetup({ parts }: Parts): boolean {
  return parts.some(({ before, after }) => before.length + after.length > 0);
}

/** The step that keeps the locks or the session of a part's setup alive, if it has any. */
export function keepAliveOf({ before }: Part): CallStep[] {
  const isSession = isInSession(before);
  if (!isSession && heldAfter(before) === 0) return [];
  const taken = before.filter(({ call }) => call === (isSession ? 'session.open' : 'acquire'));
  const ttlMs = Math.min(...taken.map((step) => step.ttlMs));
  return [{ ...taken[0], call: isSession ? 'session.keepalive' : 'renew', times: 1, ttlMs }];
}

/** The shortest TTL of what the setup leaves held; Infinity if it leaves nothing. */
export function setupTtlMs({ parts }: Parts): number {
  return Math.min(...parts.flatMap(keepAliveOf).map(({ ttlMs }) => ttlMs));
}

/**
 * The number of ops in each step of the cycle. A renewal or release counts once for each lock that the client holds
 * at that point. Ending a session releases all its locks with one op.
 */
export function opsByStep(part: Pick<Part, 'before' | 'cycle'>): number[] {
  return part.cycle.map((step, i) => {
    if (step.call === 'hold') return 0;
    if (step.call === 'renew' || step.call === 'release') return heldAfter(stepsUntil(part, i));
    if (step.call === 'session.keepalive' || step.call === 'session.end')
      return Number(isInSession(stepsUntil(part, i)));
    return step.times;
  });
}

/** The number of ops per arrival of the part. */
export function opsOf(part: Pick<Part, 'before' | 'cycle'>): number {
  return sum(opsByStep(part));
}

/** By part: how many of its cycles begin for each op of the workload. */
export function cyclesPerOp({ parts }: Parts): number[] {
  const weights = sum(parts.map(({ weight }) => weight));
  return parts.map((part) => part.weight / weights / opsOf(part));
}

/** Whether the steps end while locks are held. */
export function leavesLocks({ parts }: Parts): boolean {
  const changesClaims = ({ call }: Step): boolean => ['acquire', 'release', 'session.end'].includes(call);
  return parts.some(
    ({ before, cycle, after }) => [...before, ...cycle, ...after].findLast(changesClaims)?.call === 'acquire',
  );
}

/** @param within 0 for the shortest hold times, and 1 for the longest */
export function holdSecondsOf({ cycle }: Pick<Part, 'cycle'>, within: number): number {
  return (
    sum(cycle.map((step) => (step.call === 'hold' ? step.ms[0] + within * (step.ms[1] - step.ms[0]) : 0))) /
    1000
  );
}

/** The hold times of the longest cycle. */
export function cycleSecondsOf({ parts }: Parts): number {
  return Math.max(...parts.map((part) => holdSecondsOf(part, 1)));
}
