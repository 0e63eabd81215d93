/**
 * The steps that the search for a linear order (linearize.ts) chooses from: ops with
 * a response, ops without one, which may have taken effect ("maybes"), and the expiry
 * of each claim.
 */
import type { Claim, OpRecord } from './history.ts';

export interface Step {
  readonly id: number;
  readonly kind: OpRecord['op'] | 'expire';
  readonly token: string;
  readonly fencingToken: number;
  readonly from: number;
  readonly until: number;
  /** undefined: the step may take effect or not. */
  readonly record: OpRecord | undefined;
  /** The op with a response that must take effect before this step, 0 = none. */
  readonly after: number;
  /**
   * For a maybe: the steps that must come after it. Once one of them is done, this
   * step can't take effect any more.
   */
  readonly before: readonly number[];
}

/** A rejection guarantees that nothing happened, so there is nothing to order. */
function isRejected({ seen }: OpRecord): boolean {
  return seen !== undefined && (seen.status >= 500 || seen.status === 429);
}

function hasResponse(op: OpRecord): boolean {
  return op.seen !== undefined && !isRejected(op);
}

/** Only ops that can change the state matter here: acquires, downgrades, releases and forced releases. */
function isMaybe(op: OpRecord): boolean {
  return op.seen === undefined && mayChange(op);
}

function mayChange({ op }: OpRecord): boolean {
  return op === 'acquire' || op === 'downgrade' || op === 'release' || op === 'force';
}

/**
 * The tokens whose grant some response proves. Other grants can be ignored: nobody saw
 * them, so if an order with them explains all responses, the same order without them
 * does too.
 */
function grantedTokens(ops: readonly OpRecord[], claims: readonly Claim[], isQueued: boolean): Set<string> {
  const overtaken = new Set(overtakenOf(ops).map(({ token }) => token));
  const tokens = new Set<string>();
  const byOwner = new Map(claims.map(({ owner, token }) => [owner, token]));
  for (const { token, fencingToken } of claims) if (fencingToken > 0) tokens.add(token);
  for (const { op, token, seen } of ops) {
    if (seen === undefined) continue;
    const { status, code, yes, holders } = seen;
    const sawEnd = op === 'acquire' && code === 'not_held' && !overtaken.has(token);
    const sawGrant = op === 'verify' ? yes : status < 300 || sawEnd;
    if (token !== '' && sawGrant) tokens.add(token);
    for (const { owner } of holders) tokens.add(byOwner.get(owner) ?? '');
    // Somebody held the lock, but the response does not say who.
    if (status === 409 && holders.length === 0 && !isQueued)
      for (const claim of claims) tokens.add(claim.token);
  }
  return tokens;
}

/**
 * Requests that were cancelled while another one asked for the same claim. Their
 * responses say nothing about the claim.
 */
function withdrawnOf(ops: readonly OpRecord[]): Set<OpRecord> {
  const acquires = new Map<string, number>();
  for (const { op, token } of ops) if (op === 'acquire') acquires.set(token, (acquires.get(token) ?? 0) + 1);
  return new Set(ops.filter(({ seen, token }) => seen?.code === 'cancelled' && acquires.get(token)! > 1));
}

/** Acquires that were rejected after their release was sent. That release may have come first, without a claim. */
function overtakenOf(ops: readonly OpRecord[]): OpRecord[] {
  const releasedAt = new Map<string, number>();
  for (const op of ops)
    if (op.op === 'release' && (!isRejected(op) || op.copies > 0) && !releasedAt.has(op.token))
      releasedAt.set(op.token, op.sentAt);
  return ops.filter(
    ({ op, token, seen, endedAt }) =>
      op === 'acquire' && seen?.code === 'not_held' && (releasedAt.get(token) ?? Infinity) <= endedAt,
  );
}

export function stepsOf(ops: readonly OpRecord[], claims: readonly Claim[], isQueued: boolean): Step[] {
  const steps: Step[] = [];
  const unordered = new Set([...withdrawnOf(ops), ...overtakenOf(ops)]);
  const granted = grantedTokens(ops, claims, isQueued);
  const orders = ordersOf(ops, granted, unordered);
  const add = (id: number, kind: Step['kind'], of: Sent, until: number, more: Partial<Step> = {}): void => {
    const { token, fencingToken, from } = of;
    const { record, after = 0, before = NONE } = more;
    steps.push({ id, kind, token, fencingToken, from, until, record, after, before });
  };
  for (const op of ops) {
    const { id, op: kind, token, fencingToken, sentAt: from, endedAt: until } = op;
    const { after, before } = orders.get(id)!;
    const sent = { token, fencingToken, from };
    if (hasResponse(op) && !unordered.has(op)) add(id, kind, sent, until, { record: op, after });
    if (kind !== 'force' && !granted.has(token)) continue;
    // A copy may still take effect. Also, a request with a wait or a session may
    // return 410 because its claim was granted and has ended already.
    const hadEnded = op.seen?.status === 410 && (op.target.waitMs > 0 || op.target.session !== '');
    if ((op.copies > 0 || hadEnded) && mayChange(op)) add(-id, kind, sent, Infinity);
    else if (isMaybe(op)) add(-id, kind, sent, Infinity, { after, before });
    // Each copy of a forced release can end somebody else's claim.
    if (op.copies > 0 && kind === 'force' && isMaybe(op)) add(0, kind, sent, Infinity);
  }
  for (const { token, ownedUntilAtLeast: from } of claims)
    if (granted.has(token)) add(0, 'expire', { token, fencingToken: 0, from }, Infinity);
  return steps.sort((a, b) => a.from - b.from);
}

type Sent = Pick<Step, 'token' | 'fencingToken' | 'from'>;

const NONE: readonly number[] = [];

interface Order {
  /** The previous op with a response. */
  after: number;
  /** The steps after a maybe, up to the next op with a response. */
  readonly before: number[];
}

/** For each op, the order that its connection guarantees. */
function ordersOf(
  ops: readonly OpRecord[],
  granted: ReadonlySet<string>,
  unordered: ReadonlySet<OpRecord>,
): Map<number, Order> {
  const isStep = (op: OpRecord): boolean => hasResponse(op) && !unordered.has(op);
  const byId = new Map(ops.map((op) => [op.id, op]));
  const orders = new Map<number, Order>();
  for (const op of ops) {
    const order: Order = { after: 0, before: [] };
    orders.set(op.id, order);
    for (let at = byId.get(op.after); at !== undefined; at = byId.get(at.after)) {
      if (isStep(at)) {
        order.after = at.id;
        break;
      }
      if (!isMaybe(at) || (at.op !== 'force' && !granted.has(at.token))) continue;
      if (isStep(op)) orders.get(at.id)!.before.push(op.id);
      else if (isMaybe(op) && (op.op === 'force' || granted.has(op.token)))
        orders.get(at.id)!.before.push(-op.id);
    }
  }
  return orders;
}
