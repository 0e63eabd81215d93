/** What a gateway may ask of an owner's audit trail, and the owner's end of these calls. */
import { Buffer } from 'node:buffer';
import {
  type AuditQueries,
  type AuditTrail,
  AuditUnavailable,
  type Found,
  type Query,
} from '../../audit/query.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';

export type AuditCall =
  | { readonly kind: 'abilities' }
  | { readonly kind: 'query'; readonly query: Query }
  | { readonly kind: 'rejected'; readonly rejections: Parameters<AuditTrail['rejected']> };

/** Only `oldestMs` changes while a process runs. */
export interface Abilities extends Pick<AuditQueries, 'oldestMs'> {
  readonly hasTrail?: boolean;
  readonly hasLog?: boolean;
}

export interface AuditResult extends Abilities {
  readonly found?: Found;
  readonly failure?: string;
}

/** Returns the JSON of the result. Never rejects. @param trail undefined if the audit trail is off */
export async function serveAuditCall(
  trail: AuditTrail | undefined,
  json: string,
  log: Log<'error'>,
): Promise<string> {
  try {
    const call = JSON.parse(json) as AuditCall;
    if (call.kind === 'query' && trail?.responses) return await findPage(trail.responses, call.query);
    if (call.kind === 'rejected') trail?.rejected(...call.rejections);
    const queries = trail?.responses;
    return encode({
      hasTrail: trail !== undefined,
      hasLog: queries !== undefined,
      oldestMs: queries?.oldestMs,
    });
  } catch (error) {
    if (error instanceof AuditUnavailable) return encode({ failure: error.message });
    log.error({ err: error }, "unexpected error while handling a gateway's call");
    return encode({ failure: 'the owner with the audit log had an unexpected error' });
  }
}

/** A page that is too large for a link is shortened. Its cursor leads to the rest. */
async function findPage(log: AuditQueries, query: Query): Promise<string> {
  const page = encode({ found: await log.ask(query) });
  if (query.limit === 1 || Buffer.byteLength(page) <= LIMITS.relayedPageBytesMax) return page;
  return findPage(log, { ...query, limit: Math.ceil(query.limit / 2) });
}

function encode(result: AuditResult): string {
  return JSON.stringify(result);
}
