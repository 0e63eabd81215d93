/** `POST /v1/locks/{name}/cancel-wait`. It reads a whole queue, so it waits for its turn like an expensive read. */
import { LIMITS } from '../../../../platform/limits.ts';
import { Kind, type Op } from '../../../../platform/op.ts';
import { CallerBytes, DEFAULT_NAMESPACE } from '../../../../protocol/caller.ts';
import { type Fields, FieldSource } from '../../../../protocol/json/fields.ts';
import { OpBuilder } from '../../../../protocol/json/request.ts';
import { waitId as WAIT_ID } from '../../../../protocol/claim-fields.ts';
import type { Cancelled } from '../../../../protocol/responses.ts';
import { ExpensiveReads } from '../../../admission/expensive-reads.ts';
import { WaitCanceller, type WantedWaits } from '../../../multi-step/cancel-waits.ts';
import type { Exchange } from '../exchange.ts';
import { flowOf, type HttpContext } from './ops.ts';

const PARTLY_DONE = 'Some of the waits may have ended. It is safe to try again.';
/** In the audit trail, only its author tells a cancellation from other ends of a wait, so it always has one. */
const WITHOUT_KEY = new CallerBytes({ namespace: DEFAULT_NAMESPACE, principal: 'anonymous' });

export function cancelWaitHandler(
  context: HttpContext,
): (exchange: Exchange, name: string | Uint8Array) => void {
  const turns = new ExpensiveReads(context);
  return (exchange, name) => {
    exchange.readBody(LIMITS.bodyBytesMax, (fields) => {
      const op = opOf(exchange, name, fields);
      if (op === undefined || !isAdmitted(context, exchange, op)) return;
      op.setAddress(exchange.recordedAddress);
      const wanted = { waitId: fields['waitId'], owner: fields['owner'] } as WantedWaits;
      turns.submit(exchange, () => {
        respond(context, exchange, op, wanted).catch((error: unknown) => exchange.crashed(error));
      });
    });
  };
}

/** If the request is invalid, sends the error and returns undefined. */
function opOf(exchange: Exchange, name: string | Uint8Array, fields: Fields): Op | undefined {
  // The op outlives this turn of the event loop, so it needs a builder of its own.
  const builder = new OpBuilder();
  const { caller } = exchange.identity;
  builder.begin(Kind.cancelWait, '', caller.isAnonymous ? WITHOUT_KEY : caller);
  builder.nameBytes(Buffer.from(name), 'path/name');
  builder.fields(fields, FieldSource.body, ['waitId']);
  const { waitId, owner, reason = '' } = fields;
  if (!WAIT_ID.optional().safeParse(waitId).success) builder.problem('/waitId', 'must be a positive integer');
  if (waitId === undefined && owner === undefined)
    builder.problem('/owner', 'missing: the owner whose waits end, or a waitId');
  if (builder.problems.length === 0 && (reason as string).trim() === '')
    builder.problem('/reason', 'missing: why the waits end');
  if (builder.problems.length === 0) return builder.op;
  exchange.malformed(builder.problems);
  return undefined;
}

/** If false, the request has been rejected. */
function isAdmitted(context: HttpContext, exchange: Exchange, op: Op): boolean {
  const { gate, staleRequests, clock } = context;
  op.receivedAt = clock.now();
  const mayBeStale = staleRequests.mayHaveWaited(op.receivedAt);
  const arrival = gate.arrivalOfRequest(op, exchange.identity, mayBeStale, () => flowOf(context, exchange));
  const rejection = gate.rejectionOf(op, arrival);
  if (rejection !== undefined) exchange.reject(rejection);
  return rejection === undefined;
}

async function respond(
  { routing, coordinators }: HttpContext,
  exchange: Exchange,
  op: Op,
  wanted: WantedWaits,
): Promise<void> {
  const canceller = new WaitCanceller(routing, coordinators.calls, coordinators.sessions);
  const { code, body: waits } = await canceller.cancel(op, wanted);
  if (code === undefined)
    exchange.json(200, JSON.stringify({ cancelled: waits.length, waits } satisfies Cancelled));
  else exchange.fault(code, code === 'outcome_unknown' ? PARTLY_DONE : undefined);
}
