/**
 * Checks the linearizability of one lock: is there an order of its ops that agrees
 * with real time and makes every response right? This is the search of Wing and Gong,
 * which remembers visited states. A property of locks makes it faster:
 *
 *   An op that fits the state and does not change it is taken at once. This loses
 *   no possible order. So the search branches only for ops that change the state.
 *
 * Ops without a response may have taken effect at any time after they were sent, or
 * never. Ops of one connection take effect in the order in which they were sent,
 * including those without a response. Waits take effect when they are granted. The
 * expiry of a claim is a step that belongs to no client. It is possible from the
 * moment when the last promised time has passed.
 *
 * This search does not check queues. If somebody may be waiting, a rejection proves
 * only who holds the lock, if it says so.
 */
import type { Claim, OpRecord, Shown } from './history.ts';
import { type Step, stepsOf } from './linearize-steps.ts';

/**
 * The state of the lock as clients can know it: holders, tokens that have ended, and
 * the highest fencing token granted.
 */
interface State {
  /** Tokens of the holders, oldest first. */
  readonly holders: readonly string[];
  readonly ended: ReadonlySet<string>;
  readonly fence: number;
  /** The token of the claim that was downgraded last. While it is held, it is the oldest holder. */
  readonly downgraded: string;
}

export type LinearizeResult = 'ok' | 'violated' | 'undecided';

/** The search gives up after this many nodes. A run of the simulation needs a few thousand. */
const NODES_MAX = 300_000;

/**
 * `ops` and `claims` belong to one lock. `blame` gets a description of the ops at
 * which the search failed.
 */
export function linearize(
  ops: readonly OpRecord[],
  claims: readonly Claim[],
  blame?: (text: string) => void,
): LinearizeResult {
  const waits = new Set(ops.filter(({ target }) => target.waitMs > 0).map(({ token }) => token));
  const isQueued = waits.size > 0 || ops.some(({ op, target }) => op === 'force' || target.lockDelayMs > 0);
  return new Search(stepsOf(ops, claims, isQueued), claims, isQueued, waits).run(blame);
}

class Search {
  private readonly steps: readonly Step[];
  private readonly fenceOf = new Map<string, number>();
  private readonly claimOf = new Map<string, Claim>();
  /** True if the lock may have waiters or a lock delay. */
  private readonly isQueued: boolean;
  /** Tokens of requests that waited. */
  private readonly waits: ReadonlySet<string>;
  /**
   * For each fencing token in a response, the next higher one. These claims were
   * certainly granted, and in this order.
   */
  private readonly nextFence = new Map<number, number>();
  private readonly done: Uint8Array;
  /** Index of the step with this id. */
  private readonly indexes = new Map<number, number>();
  /** By index: the maybes that become impossible once the step is done. */
  private readonly kills: readonly number[][];
  /** By token: the indexes of its acquires. */
  private readonly acquires = new Map<string, number[]>();
  private readonly seen = new Set<string>();
  private nodes = 0;
  private farthest = -1;
  private stuck = (): string => '';
  /** The highest index of a step that was ever done. */
  private lastDone = -1;

  constructor(
    steps: readonly Step[],
    claims: readonly Claim[],
    isQueued: boolean,
    waits: ReadonlySet<string>,
  ) {
    this.steps = steps;
    this.isQueued = isQueued;
    this.waits = waits;
    this.done = new Uint8Array(steps.length);
    for (const claim of claims) {
      this.fenceOf.set(claim.token, claim.fencingToken);
      this.claimOf.set(claim.token, claim);
    }
    let last = 0;
    for (const fence of [...new Set(this.fenceOf.values())].sort((a, b) => a - b)) {
      if (fence > 0) this.nextFence.set(last, fence);
      last = fence;
    }
    for (const [i, { id, kind, token }] of steps.entries()) {
      if (id !== 0) this.indexes.set(id, i);
      if (kind !== 'acquire') continue;
      const acquires = this.acquires.get(token);
      if (acquires === undefined) this.acquires.set(token, [i]);
      else acquires.push(i);
    }
    this.kills = steps.map(() => []);
    for (const [i, { before }] of steps.entries())
      for (const id of before) this.kills[this.indexes.get(id)!].push(i);
  }

  run(blame?: (text: string) => void): LinearizeResult {
    const found = this.explore({ holders: [], ended: new Set(), fence: 0, downgraded: '' }, 0, 0);
    if (found) return 'ok';
    if (this.nodes >= NODES_MAX) return 'undecided';
    blame?.(this.stuck());
    return 'violated';
  }

  /** All steps before `first` are done. `count` is the number of done steps that have a response. */
  private explore(state: State, first: number, count: number): boolean {
    if (++this.nodes >= NODES_MAX) return false;
    const taken: number[] = [];
    let at = first;
    for (;;) {
      while (at < this.steps.length && this.isOver(at, state)) at++;
      const next = this.quietAmong(at, state);
      if (next === -1) break;
      this.do(next);
      taken.push(next);
    }
    const ok = this.finish(state, at, count + taken.length);
    if (!ok) for (const i of taken) this.done[i] = 0;
    return ok;
  }

  private finish(state: State, first: number, count: number): boolean {
    const candidates = this.candidates(first, state);
    if (!candidates.some((i) => this.steps[i].record !== undefined) && this.allResponded(first)) return true;
    const isDowngraded = state.holders[0] === state.downgraded;
    const key = `${state.holders.join()}|${isDowngraded}|${first}|${this.pattern(first, state)}`;
    if (this.seen.has(key)) return false;
    this.seen.add(key);
    if (count > this.farthest) {
      this.farthest = count;
      this.stuck = () => this.describe(state, candidates);
    }
    for (const i of this.likeliestFirst(candidates)) {
      const after = this.isQuiet(this.steps[i], state) ? state : this.change(this.steps[i], state);
      if (after === undefined) continue;
      this.do(i);
      if (this.explore(after, first, count + (this.steps[i].record === undefined ? 0 : 1))) return true;
      this.done[i] = 0;
      if (this.nodes >= NODES_MAX) return false;
    }
    return false;
  }

  /** Tries ops with a response first, because they certainly happened. Next come claims that somebody saw. */
  private likeliestFirst(candidates: readonly number[]): number[] {
    const rank = (i: number) => {
      const { record, token } = this.steps[i];
      if (record !== undefined) return 0;
      return (this.fenceOf.get(token) ?? 0) > 0 ? 1 : 2;
    };
    return [...candidates].sort((a, b) => rank(a) - rank(b) || a - b);
  }

  private allResponded(first: number): boolean {
    for (let i = first; i < this.steps.length; i++) {
      if (this.done[i] === 0 && this.steps[i].record !== undefined) return false;
    }
    return true;
  }

  private do(index: number): void {
    this.done[index] = 1;
    this.lastDone = Math.max(this.lastDone, index);
  }

  /** The step is done, or can't have any effect any more. */
  private isOver(index: number, { holders, ended }: State): boolean {
    if (this.done[index] === 1) return true;
    const { record, kind, token } = this.steps[index];
    if (record !== undefined) return false;
    if (ended.has(token) || this.isKilled(index)) return true;
    if (kind === 'acquire' || kind === 'force' || holders.includes(token)) return false;
    const acquires = this.acquires.get(token) ?? [];
    return acquires.every((i) => this.done[i] === 1 || this.isKilled(i));
  }

  private isKilled(index: number): boolean {
    return this.steps[index].before.some((id) => this.isDone(id));
  }

  /** The steps that may come next: those that were sent before any other remaining step got its response. */
  private candidates(first: number, state: State): number[] {
    const steps = this.steps;
    let bound = Infinity;
    const found: number[] = [];
    for (let i = first; i < steps.length && steps[i].from <= bound; i++) {
      if (this.isOver(i, state)) continue;
      bound = Math.min(bound, steps[i].until);
      found.push(i);
    }
    return found.filter((i) => steps[i].from <= bound && this.isInOrder(steps[i]));
  }

  /** The first candidate that can be taken at once; -1: none. */
  private quietAmong(first: number, state: State): number {
    const steps = this.steps;
    let bound = Infinity;
    // Steps are sorted by start, and no later step ends before this one begins. So a
    // step within the current bound is also within the final one.
    for (let i = first; i < steps.length && steps[i].from <= bound; i++) {
      if (this.isOver(i, state)) continue;
      bound = Math.min(bound, steps[i].until);
      const step = steps[i];
      if (!this.isInOrder(step) || !this.isQuiet(step, state)) continue;
      if (!this.isFatal(i, state)) return i;
    }
    return -1;
  }

  /** Whether the order of the step's connection allows it now. */
  private isInOrder({ after }: Step): boolean {
    return after === 0 || this.isDone(after);
  }

  /** The step would make a maybe impossible. So the search must try both ways. */
  private isFatal(index: number, state: State): boolean {
    return this.kills[index].some((i) => !this.isOver(i, state));
  }

  private isDone(id: number): boolean {
    return this.done[this.indexes.get(id)!] === 1;
  }

  /** True if the step changes nothing and its response fits the state. */
  private isQuiet(
    { kind, token, fencingToken, record }: Step,
    { holders, ended, downgraded }: State,
  ): boolean {
    if (record === undefined) return false;
    const seen = record.seen!;
    const isHolder = holders.includes(token);
    switch (kind) {
      case 'acquire':
        if (seen.status === 409) return this.isRejection(seen.holders, holders) && !isHolder;
        // The session has ended, whatever happened to the claim.
        if (seen.code === 'session_ended') return !isHolder;
        if (seen.status === 410) return ended.has(token);
        // A late request for an exclusive claim finds it shared.
        if (seen.status === 422) return isHolder && downgraded === token;
        // If two requests wait with the same token, both may report the grant.
        if (seen.status === 201 && !this.waits.has(token)) return false;
        return seen.status < 300 && isHolder && seen.fencingToken === this.fenceOf.get(token);
      case 'renew':
        return seen.status === 410 ? !isHolder : isHolder && seen.fencingToken === this.fenceOf.get(token);
      case 'downgrade':
        return seen.status === 410 ? !isHolder : seen.status === 200 && isHolder && downgraded === token;
      case 'release':
        return seen.status === 410 && !isHolder;
      case 'get':
        return seen.holders.length === holders.length && this.areHolders(seen.holders, holders);
      case 'verify': {
        const current =
          token === '' ? holders.some((holder) => this.fenceOf.get(holder) === fencingToken) : isHolder;
        return current === seen.yes;
      }
      case 'force':
        if (fencingToken > 0)
          return seen.status === 410 && !holders.some((holder) => this.fenceOf.get(holder) === fencingToken);
        return seen.released === 0 && holders.length === 0;
      case 'expire':
        return false;
    }
  }

  /** Returns the state after a step that changes it. undefined: the step can't be next. */
  private change({ kind, token, fencingToken, record }: Step, state: State): State | undefined {
    const { holders, ended, fence } = state;
    const seen = record?.seen;
    if (kind === 'downgrade') {
      const isPossible =
        holders.includes(token) && state.downgraded !== token && (seen?.status ?? 200) === 200;
      return isPossible ? { ...state, downgraded: token } : undefined;
    }
    if (kind === 'acquire') {
      if (ended.has(token) || holders.includes(token) || !this.isBeside(token, state)) return undefined;
      if (seen !== undefined && seen.status !== 201) return undefined;
      const own = this.fenceOf.get(token) ?? 0;
      if (own !== 0 && own !== this.nextFence.get(fence)) return undefined;
      return { ...state, holders: [...holders, token], fence: Math.max(own, fence) };
    }
    if (kind === 'force') {
      const meant = holders.filter(
        (holder) => fencingToken === 0 || this.fenceOf.get(holder) === fencingToken,
      );
      if (seen === undefined ? meant.length === 0 : seen.released < meant.length) return undefined;
      // It may have ended claims that no client ever saw. Their fencing tokens are unknown.
      if (meant.length === 0) return fencingToken > 0 || seen!.released === 0 ? undefined : state;
      return {
        ...state,
        holders: holders.filter((one) => !meant.includes(one)),
        ended: including(ended, meant),
      };
    }
    if ((kind !== 'release' && kind !== 'expire') || seen?.status === 410) return undefined;
    if (holders.includes(token))
      return { ...state, holders: holders.filter((one) => one !== token), ended: including(ended, [token]) };
    // A waiter cancels its wait.
    if (kind !== 'release' || !this.waits.has(token) || ended.has(token)) return undefined;
    return { ...state, ended: including(ended, [token]) };
  }

  /** Whether the claim with this token may hold the lock together with the current holders. */
  private isBeside(token: string, { holders, downgraded }: State): boolean {
    if (holders.length === 0) return true;
    const { mode, limit, permits } = this.claimOf.get(token)!;
    const other = this.claimOf.get(holders[0])!;
    if (mode !== 'semaphore')
      return mode === 'shared' && (other.mode === 'shared' || other.token === downgraded);
    const taken = holders.reduce((sum, holder) => sum + this.claimOf.get(holder)!.permits, 0);
    return other.mode === mode && other.limit === limit && taken + permits <= limit;
  }

  /** A rejection shows the oldest holder. If nobody can be waiting, there must be a holder. */
  private isRejection(shown: readonly Shown[], holders: readonly string[]): boolean {
    return this.areHolders(shown, holders) && (this.isQueued || holders.length > 0);
  }

  /** The holders in a response must be the oldest ones. */
  private areHolders(shown: readonly Shown[], holders: readonly string[]): boolean {
    return shown.every(({ owner, fencingToken }, i) => {
      const claim = this.claimOf.get(holders[i] ?? '');
      return claim !== undefined && owner === claim.owner && fencingToken === claim.fencingToken;
    });
  }

  /** Describes everything in which two searches with the same holders can differ. */
  private pattern(first: number, state: State): string {
    let text = '';
    for (let i = first; i <= this.lastDone; i++) {
      const { kind, token } = this.steps[i];
      if (this.isOver(i, state)) text += '1';
      else text += kind === 'acquire' && state.ended.has(token) ? '2' : '0';
    }
    return text.replace(/0+$/, '');
  }

  private describe(state: State, candidates: readonly number[]): string {
    // Leave out old maybes, which explain nothing. Show ops with a response and those of the holders.
    const telling = candidates.filter((i) => {
      const { record, token } = this.steps[i];
      return record !== undefined || state.holders.includes(token);
    });
    const lines = telling.slice(0, 12).map((i) => {
      const { id, kind, token, from, until, record } = this.steps[i];
      return `#${id} ${kind} ${token} [${from.toFixed(1)}, ${until.toFixed(1)}] ${JSON.stringify(record?.seen ?? 'maybe')}`;
    });
    const held = state.holders.map((holder) => `${holder} (${this.fenceOf.get(holder)})`).join(', ');
    return `${held === '' ? 'free' : `held by ${held}`}; next could be:\n    ${lines.join('\n    ')}`;
  }
}

function including(tokens: ReadonlySet<string>, more: readonly string[]): ReadonlySet<string> {
  return new Set([...tokens, ...more]);
}
