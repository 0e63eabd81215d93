/** Sends one call over the link to an owner (protocol/binary/queries.ts). */
import { codeOfWire } from '../../platform/errors.ts';
import { readJsonResponse } from '../../protocol/binary/json-response.ts';
import { queryOp } from '../../protocol/binary/queries.ts';
import { OpResponse, readResponse } from '../../protocol/binary/response.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';
import type { Routing } from '../../cluster/routing/routing.ts';
import type { Clock } from '../../platform/clock.ts';
import type { Connections } from '../connections/connections.ts';

/** A gateway's call to an owner. It fits a query with all prefixes of a key, and the 16-bit size of a forward. */
const RELAYED_CALL_BYTES_MAX = 60 * 1024;

export interface CallingFront {
  readonly connections: Connections;
  readonly routing: Routing;
  readonly settings: { readonly clock: Clock };
}

/**
 * Resolves with the owner's result. The link bounds the time.
 * @param errorOf builds the error with which a failed call is rejected
 */
export function callOwner(
  core: CallingFront,
  owner: TermInfo,
  call: object,
  errorOf: (cause: string | undefined) => Error,
): Promise<object> {
  const { connections, routing } = core;
  const op = queryOp({ type: 'relay', call: JSON.stringify(call) });
  connections.open++;
  const result = new Promise<object>((resolve, reject) => {
    const fail = (cause: string | undefined): void => reject(errorOf(cause));
    op.receivedAt = core.settings.clock.now();
    op.connection = connections.add({
      responses: (source, at) => {
        const response = new OpResponse();
        readResponse(source, at, response);
        if (response.code === 0) resolve(readJsonResponse<object>(response)!);
        else fail(codeOfWire(response.code));
      },
      reject: (_id, code) => fail(code),
      shutDown: () => fail('draining'),
      flush: () => {},
      sweep: () => {},
    });
    if (op.metadataLength > RELAYED_CALL_BYTES_MAX) return fail("the key's prefixes are too long");
    const outcome = connections.full(0) ? 'full' : routing.forwardList(owner, op);
    if (outcome !== 'taken') fail(outcome === 'full' ? connections.overloaded() : 'no link');
  });
  return result.finally(() => {
    connections.remove(op.connection);
    connections.open--;
  });
}
