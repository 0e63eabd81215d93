/** Reads a lock, and lets it expire early, for `holdfast test-server`. No request leads here. */
import { codeOfWire } from '../../platform/errors.ts';
import { Kind, KindFlag, type Op } from '../../platform/op.ts';
import { readClaimEntry } from '../../protocol/binary/response.ts';
import { CallerBytes } from '../../protocol/caller.ts';
import { FieldSource } from '../../protocol/json/fields.ts';
import { OpBuilder } from '../../protocol/json/request.ts';
import { type InternalCalls, type Reply, RetryOn } from './internal-calls.ts';

export interface ClaimCounts {
  readonly holders: number;
  readonly waiters: number;
}

/** Both functions throw if the name is invalid, or the lock's shard is unavailable. */
export function countClaims(calls: InternalCalls, namespace: string, name: string): Promise<ClaimCounts> {
  return call(calls, opOf(calls, Kind.get, namespace, { name }), ({ response }) => ({
    holders: response.holderCount,
    waiters: response.queueLength,
  }));
}

/**
 * Ends the present claims on a lock as if their TTLs had passed, and returns their number. Each is named by its
 * fencing token, so a waiter that gets the lock meanwhile keeps it.
 */
export async function expireClaims(calls: InternalCalls, namespace: string, name: string): Promise<number> {
  const holders = await call(calls, opOf(calls, Kind.get, namespace, { name }), fencingTokensOf);
  for (const fencingToken of holders) {
    const op = opOf(calls, Kind.force, namespace, { name, fencingToken, reason: 'test' });
    op.set(KindFlag.expires);
    await call(calls, op, () => {});
  }
  return holders.length;
}

function opOf({ clock }: InternalCalls, kind: Kind, namespace: string, fields: object): Op {
  const builder = new OpBuilder();
  builder.begin(kind, '', new CallerBytes({ namespace, principal: '' }));
  builder.fields({ ...fields }, FieldSource.item, []);
  builder.end();
  if (builder.problems.length > 0) throw new Error(`invalid lock name: ${builder.problems[0].detail}`);
  builder.op.receivedAt = clock.now();
  return builder.op;
}

/** `not_held` is no failure: the claim has ended meanwhile, for example with the session of an earlier one. */
function call<T>(calls: InternalCalls, op: Op, read: (reply: Reply) => T): Promise<T> {
  return new Promise((resolve, reject) =>
    calls.call(op, RetryOn.shed, (reply) => {
      const code = codeOfWire(reply.response.code);
      if (code === undefined || code === 'not_held') resolve(read(reply));
      else reject(new Error(`the server responded with ${code}`));
    }),
  );
}

function fencingTokensOf({ source, end, response }: Reply): number[] {
  let at = response.entriesAt;
  return Array.from({ length: response.holderCount }, () => {
    at = readClaimEntry(source, at, end, response);
    return response.fencingToken;
  });
}
