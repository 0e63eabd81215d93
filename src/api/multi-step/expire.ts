/** Lets a lock expire early, for `holdfast test-server`. No request leads here. */
import { codeOfWire } from '../../platform/errors.ts';
import { Kind, KindFlag, type Op } from '../../platform/op.ts';
import { readClaimEntry } from '../../protocol/binary/response.ts';
import { CallerBytes } from '../../protocol/caller.ts';
import { FieldSource } from '../../protocol/json/fields.ts';
import { OpBuilder } from '../../protocol/json/request.ts';
import { type InternalCalls, type Reply, RetryOn } from './internal-calls.ts';

/**
 * Ends the present claims on a lock as if their TTLs had passed, and returns their number. Each is named by its
 * fencing token, so a waiter that gets the lock meanwhile keeps it.
 *
 * @throws Error if the name is invalid, or the lock's shard is unavailable
 */
export async function expireClaims(calls: InternalCalls, namespace: string, name: string): Promise<number> {
  const builder = new OpBuilder();
  const caller = new CallerBytes({ namespace, principal: '' });
  const opOf = (kind: Kind, fields: object): Op => {
    builder.begin(kind, '', caller);
    builder.fields({ name, ...fields }, FieldSource.item, []);
    builder.end();
    if (builder.problems.length > 0) throw new Error(`invalid lock name: ${builder.problems[0].detail}`);
    builder.op.receivedAt = calls.clock.now();
    return builder.op;
  };
  const holders = await call(calls, opOf(Kind.get, {}), fencingTokensOf);
  for (const fencingToken of holders) {
    const op = opOf(Kind.force, { fencingToken, reason: 'test' });
    op.set(KindFlag.expires);
    await call(calls, op, () => {});
  }
  return holders.length;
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
