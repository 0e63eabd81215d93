/**
 * Checks a run by what its clients saw. It knows the public contract and shares no
 * code with the machine, so a mistake in the machine is not repeated here.
 *
 * Linearizability implies most of these rules for a single lock. A separate rule
 * names the fault and the ops, which a failed search can't.
 */
import { HERD, type Claim, type History, type ModeName, type OpRecord, type Violation } from './history.ts';
import { linearize } from './linearize.ts';

export interface CheckOptions {
  /** False: the clocks of owners jumped, so claims may have ended early. */
  readonly honestClocks: boolean;
  readonly requestTimeoutMs?: number;
  /** A store went back in time, so claims may have vanished, or returned after their release. */
  readonly wasRestored?: boolean;
}

/** Allows for rounding of floats: two true times that are closer than this count as equal. */
const INSTANT_MS = 1e-6;

export function checkHistory(history: History, options: CheckOptions): Violation[] {
  const violations: Violation[] = [];
  learnFencingTokens(history, violations);
  const names = groupBy(history.ops, (op) => op.name);
  const claimsOf = groupBy([...history.claims.values()], (claim) => claim.name);
  for (const name of new Set([...names.keys(), ...claimsOf.keys()])) {
    const ops = names.get(name) ?? [];
    const claims = claimsOf.get(name) ?? [];
    endForced(ops, claims, (options.requestTimeoutMs ?? Infinity) * STRAY_SHARE);
    if (options.honestClocks) {
      checkExclusion(name, claims, violations);
      checkFreedEarly(name, ops, claims, violations);
    }
    if (ops.length === 0) continue;
    checkFencing(name, ops, violations);
    checkRetries(name, ops, violations);
    if (options.wasRestored || name === HERD) continue;
    checkStale(name, ops, claims, violations);
    checkLinearizable(name, ops, claims, options, violations);
  }
  return violations;
}

/**
 * How long after it was sent a request may still take effect, in request timeouts.
 * Copies can be late, and then they can wait for an owner.
 */
const STRAY_SHARE = 3;

/** A forced release ends claims that clients still rely on. Only fencing tokens protect them in that case. */
function endForced(ops: readonly OpRecord[], claims: readonly Claim[], strayMs: number): void {
  for (const { op, seen, sentAt, endedAt, copies } of ops) {
    // A rejection says nothing about the copies that the network made.
    const isRejected = seen !== undefined && seen.status >= 300 && copies === 0;
    if (op !== 'force' || isRejected) continue;
    const until = copies > 0 || seen === undefined ? sentAt + strayMs : endedAt;
    for (const claim of claims) {
      if (claim.firstSentAt > until) continue;
      const at = Math.max(sentAt, claim.firstSentAt);
      claim.releaseSentAt = Math.min(claim.releaseSentAt, at);
      claim.promisedUntil = Math.min(claim.promisedUntil, at);
      claim.beliefs = claim.beliefs
        .filter(({ from }) => from < at)
        .map(({ from, until: end }) => ({ from, until: Math.min(end, at) }));
    }
  }
}

function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group === undefined) groups.set(keyOf(item), [item]);
    else group.push(item);
  }
  return groups;
}

/**
 * Finds the fencing token of each claim. Responses to other clients contain it even if
 * the claim's own response was lost. All responses must agree.
 */
function learnFencingTokens(history: History, violations: Violation[]): void {
  for (const op of history.ops) {
    const observed: [Claim | undefined, number][] = [];
    const { seen } = op;
    if (seen === undefined) continue;
    for (const { owner, fencingToken } of seen.holders)
      observed.push([history.claimOfOwner(owner), fencingToken]);
    const own = history.claims.get(op.token);
    const showsOwn = ['acquire', 'renew', 'downgrade'].includes(op.op) || (op.op === 'verify' && seen.yes);
    if (seen.status < 300 && seen.fencingToken > 0 && showsOwn) observed.push([own, seen.fencingToken]);
    for (const [claim, fencingToken] of observed) {
      if (claim === undefined) continue;
      if (claim.fencingToken === 0) claim.fencingToken = fencingToken;
      if (claim.fencingToken === fencingToken) continue;
      const text = `claim ${claim.owner} of ${claim.name} had fencing token ${claim.fencingToken}, ${describe(op)} says ${fencingToken}`;
      violations.push({ rule: 'repeat', text });
    }
  }
}

/** (1) At no moment do more clients rely on a lock than may hold it. */
function checkExclusion(name: string, claims: readonly Claim[], violations: Violation[]): void {
  const spans = claims.flatMap((claim) => claim.beliefs.map(({ from, until }) => ({ claim, from, until })));
  spans.sort((a, b) => a.from - b.from);
  let believed: typeof spans = [];
  for (const span of spans) {
    if (span.until <= span.from) continue;
    believed = believed.filter(({ claim, until }) => claim !== span.claim && span.from < until - INSTANT_MS);
    const taken = believed.reduce((sum, { claim }) => sum + claim.permits, 0);
    const last = believed.find(({ claim }) => !isBeside(span.claim, claim, taken, span.from));
    if (last !== undefined) {
      const text =
        `${name}: ${last.claim.owner} (${last.claim.fencingToken}) believed it from ${ms(last.from)} to ${ms(last.until)}, ` +
        `${span.claim.owner} (${span.claim.fencingToken}) from ${ms(span.from)}`;
      violations.push({ rule: 'exclusion', text });
    }
    believed.push(span);
  }
}

/** Whether the first claim may hold the lock at the time `at` together with others, of which `other` is one, that have `taken` permits. */
function isBeside(claim: Claim, other: Claim, taken: number, at: number): boolean {
  const { mode, limit, permits } = claim;
  if (mode === 'semaphore') return other.mode === mode && other.limit === limit && taken + permits <= limit;
  return modeAt(claim, at) === 'shared' && modeAt(other, at) === 'shared';
}

/** The weakest mode that the claim may have at this time. */
function modeAt({ mode, downgradeSentAt }: Claim, at: number): ModeName {
  return downgradeSentAt <= at ? 'shared' : mode;
}

/**
 * (6) Nobody gets a lock before the time that was promised to its last holder,
 * unless somebody asked for a release.
 */
function checkFreedEarly(
  name: string,
  ops: readonly OpRecord[],
  claims: readonly Claim[],
  violations: Violation[],
): void {
  for (const op of ops) {
    if (op.op !== 'acquire' || op.seen?.status !== 201) continue;
    const { fencingToken } = op.seen;
    for (const claim of claims) {
      if (claim.token === op.token || claim.fencingToken === 0 || claim.fencingToken > fencingToken) continue;
      if (op.target.mode !== 'exclusive' && op.target.mode === modeAt(claim, op.endedAt)) continue;
      if (claim.releaseSentAt < op.endedAt || claim.promisedUntil <= op.endedAt + INSTANT_MS) continue;
      const text = `${name}: ${claim.owner} (${claim.fencingToken}) was promised it until ${ms(claim.promisedUntil)}, but ${describe(op)}`;
      violations.push({ rule: 'freed early', text });
    }
  }
}

/**
 * (2) The fencing token of a grant is higher than all those that clients had seen
 * before they sent the request.
 */
function checkFencing(name: string, ops: readonly OpRecord[], violations: Violation[]): void {
  const observed: { at: number; fencingToken: number; op: OpRecord }[] = [];
  const owners = new Map<number, string>();
  for (const op of ops) {
    if (op.seen === undefined) continue;
    const { fencingToken, holders, status } = op.seen;
    for (const holder of holders) observed.push({ at: op.endedAt, fencingToken: holder.fencingToken, op });
    if (op.op !== 'acquire' || status >= 300) continue;
    observed.push({ at: op.endedAt, fencingToken, op });
    const other = owners.get(fencingToken);
    if (other !== undefined && other !== op.token) {
      violations.push({
        rule: 'fencing',
        text: `${name}: fencing token ${fencingToken} was given to ${other} and ${op.token}`,
      });
    }
    owners.set(fencingToken, op.token);
  }
  observed.sort((a, b) => a.at - b.at);
  const grants = ops
    .filter((op) => op.op === 'acquire' && op.seen?.status === 201)
    .sort((a, b) => a.sentAt - b.sentAt);
  let highest: (typeof observed)[number] | undefined;
  let next = 0;
  for (const grant of grants) {
    for (; next < observed.length && observed[next].at < grant.sentAt; next++) {
      if (highest === undefined || observed[next].fencingToken > highest.fencingToken)
        highest = observed[next];
    }
    const { fencingToken } = grant.seen!;
    if (highest === undefined || highest.fencingToken < fencingToken) continue;
    // A wait that is resent may find that it was granted earlier.
    if (highest.fencingToken === fencingToken && grant.target.waitMs > 0) continue;
    // So may a client's retry of a wait, if the first request was granted but its response was lost.
    if (grant.target.waitMs > 0 && firstSentAt(ops, grant.token) <= highest.at) continue;
    const text = `${name}: ${describe(grant)} though ${highest.fencingToken} had been seen before: ${describe(highest.op)}`;
    violations.push({ rule: 'fencing', text });
  }
}

/**
 * (5) Each token gets one claim: it is granted once, and no later response contradicts that. Two concurrent
 * waits with the same token may both report the grant. So may a later wait: if its process had to resend it,
 * the process cannot know that the claim it finds is older.
 */
function checkRetries(name: string, ops: readonly OpRecord[], violations: Violation[]): void {
  const grants = new Map<string, OpRecord>();
  for (const op of ops) {
    if (op.op !== 'acquire' || op.seen?.status !== 201) continue;
    const first = grants.get(op.token);
    const together = first !== undefined && first.target.waitMs > 0 && op.sentAt <= first.endedAt;
    const isFound = op.target.waitMs > 0 && op.seen.fencingToken === first?.seen?.fencingToken;
    if (first !== undefined && !together && !isFound) {
      violations.push({
        rule: 'repeat',
        text: `${name}: granted twice: ${describe(first)}; ${describe(op)}`,
      });
    }
    grants.set(op.token, op);
  }
}

/** (4) After a claim is known to have ended, no op with its token succeeds. */
function checkStale(
  name: string,
  ops: readonly OpRecord[],
  claims: readonly Claim[],
  violations: Violation[],
): void {
  const overAt = new Map<string, number>();
  const over = (token: string, at: number) => overAt.set(token, Math.min(at, overAt.get(token) ?? Infinity));
  const grants = ops.filter((op) => op.op === 'acquire' && op.seen !== undefined && op.seen.status < 300);
  for (const op of ops) if (op.op === 'release' && op.seen?.status === 204) over(op.token, op.endedAt);
  for (const claim of claims) {
    if (claim.fencingToken === 0) continue;
    const successors = grants.filter(
      ({ seen, token, target, endedAt }) =>
        token !== claim.token &&
        seen!.fencingToken > claim.fencingToken &&
        (target.mode === 'exclusive' || target.mode !== modeAt(claim, endedAt)),
    );
    for (const successor of successors) over(claim.token, successor.endedAt);
  }
  for (const op of ops) {
    if (op.seen === undefined || op.token === '' || op.op === 'get') continue;
    const at = overAt.get(op.token);
    if (at === undefined || op.sentAt <= at) continue;
    const worked = op.op === 'verify' ? op.seen.yes : op.seen.status < 300;
    if (worked)
      violations.push({ rule: 'stale token', text: `${name}: over since ${ms(at)}, yet ${describe(op)}` });
  }
}

/** (3) One order of the ops explains all responses. This also covers the other rules. */
function checkLinearizable(
  name: string,
  ops: readonly OpRecord[],
  claims: readonly Claim[],
  options: CheckOptions,
  violations: Violation[],
): void {
  const judged = options.honestClocks
    ? claims
    : claims.map((claim) => ({ ...claim, ownedUntilAtLeast: claim.firstSentAt }));
  let blame = '';
  const result = linearize(ops, judged, (text) => (blame = text));
  if (result === 'ok') return;
  const text =
    result === 'undecided'
      ? `${name}: the search gave up`
      : `${name}: no order explains the responses: ${blame}`;
  violations.push({ rule: 'linearizability', text });
}

export function describe(op: OpRecord): string {
  const { client, op: kind, name, token, sentAt, endedAt, seen, id } = op;
  const response = seen === undefined ? 'no response' : `${seen.status} ${seen.code}`.trim();
  const fence = seen !== undefined && seen.fencingToken > 0 ? ` fencing token ${seen.fencingToken}` : '';
  return `${client} #${id} ${kind} ${name} ${token} [${ms(sentAt)}, ${ms(endedAt)}] ${response}${fence}`;
}

function ms(at: number): string {
  return at.toFixed(1);
}

/** When the first acquire with this token was sent. */
function firstSentAt(ops: readonly OpRecord[], token: string): number {
  const sent = ops.filter((op) => op.op === 'acquire' && op.token === token).map((op) => op.sentAt);
  return Math.min(...sent);
}
