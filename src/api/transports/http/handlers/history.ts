/**
 * History queries, served from this process's audit log, or from an owner's if this is a gateway:
 *
 *   GET /v1/locks/{name}/history    what happened to one lock
 *   GET /v1/audit?principal=        what one principal did
 */
import {
  type AuditQueries,
  AuditUnavailable,
  type Found,
  type LogCursor,
  NoAuditLog,
  type Query,
} from '../../../../audit/query.ts';
import { readIsoTime, readRangeEnd } from '../../../../platform/config/schema.ts';
import { checkName } from '../../../../protocol/field-checks.ts';
import type { Routing } from '../../../../cluster/routing/routing.ts';
import type { QueryOf } from '../../../../protocol/openapi/routes.ts';
import type { Exchange } from '../exchange.ts';

interface HistoryContext {
  readonly audit: AuditQueries | undefined;
  readonly routing: Pick<Routing, 'locator'>;
  logError(error: unknown, requestId: string): void;
}

type RangeQuery = QueryOf<'getLockHistory'>;
type Range = Pick<Query, 'from' | 'to' | 'limit' | 'cursor'>;

/** The published pattern of cursors has only two numbers, so the log's id is in the upper digits of the first. */
const GROUPS_PER_LOG = 1e9;
const NO_LOG =
  'This process keeps no audit log. Start it with --audit, as described in docs/operating/audit.md.';

export function serveHistory(
  context: HistoryContext,
  exchange: Exchange,
  name: Buffer,
  given: RangeQuery,
): void {
  const range = readRange(exchange, given);
  const wrongName = checkName(name, 0, name.length);
  if (wrongName !== '') exchange.problem('path/name', wrongName);
  if (exchange.problems.length > 0) return exchange.malformed();
  const { identity } = exchange;
  if (!identity.canWith('read', name)) return exchange.forbidden(identity.rejectTo('read'));
  const { prefix } = identity.caller;
  const key = Buffer.concat([prefix, name]);
  const slot = context.routing.locator.slotOfKey(key, 0, key.length, prefix.length);
  const lock = name.toString();
  const query = { about: { slot, lock }, namespace: namespaceOf(prefix), ...range };
  respond(context, exchange, query, `"name":${JSON.stringify(lock)},`);
}

export function serveAudit(
  context: HistoryContext,
  exchange: Exchange,
  { principal, ...given }: QueryOf<'getAuditEvents'>,
): void {
  const range = readRange(exchange, given);
  if (exchange.problems.length > 0) return exchange.malformed();
  if (!exchange.allowed('audit')) return;
  const namespace = namespaceOf(exchange.identity.caller.prefix);
  const prefixes = exchange.identity.prefixes?.map(String);
  respond(context, exchange, { about: { principal }, namespace, prefixes, ...range }, '');
}

/** Events name their namespace only if it is not `default`. */
function namespaceOf(prefix: Uint8Array): string | undefined {
  return prefix.length === 0 ? undefined : Buffer.from(prefix.subarray(0, -1)).toString();
}

function respond(context: HistoryContext, exchange: Exchange, query: Query, members: string): void {
  const { audit } = context;
  if (audit === undefined) return exchange.fault('not_found', NO_LOG);
  audit.ask(query).then(
    (found) => exchange.json(200, `{${members}${render(found)}}`),
    (error: unknown) => {
      if (error instanceof AuditUnavailable) return exchange.fault('shard_unavailable', error.message);
      if (error instanceof NoAuditLog) return exchange.fault('not_found', error.message);
      context.logError(error, exchange.requestId);
      exchange.fault('internal');
    },
  );
}

function render({ events, next, revision, sessionOwners }: Found): string {
  const cursor = next === undefined ? '' : `,"nextCursor":"${writeCursor(next)}"`;
  const reach = revision === undefined ? '' : `,"revision":${revision}`;
  const owners = sessionOwners === undefined ? '' : `,"sessionOwners":${JSON.stringify(sessionOwners)}`;
  return `"events":[${events.join(',')}]${cursor}${reach}${owners}`;
}

function readRange(exchange: Exchange, given: RangeQuery): Range {
  const from = readTime(exchange, given, 'from');
  const to = readTime(exchange, given, 'to');
  const { limit } = given;
  const cursor = given.cursor === undefined ? undefined : readCursor(given.cursor);
  return { ...(from && { from }), ...(to && { to }), limit, ...(cursor && { cursor }) };
}

/** Returns the time in the format that events use, or undefined if the parameter is missing or invalid. */
function readTime(exchange: Exchange, given: RangeQuery, name: 'from' | 'to'): string | undefined {
  const text = given[name];
  if (text === undefined) return undefined;
  const time = name === 'to' ? readRangeEnd(text) : readIsoTime(text);
  if (time === undefined) exchange.problem(`query/${name}`, 'must be a time such as 2026-12-18T03:12:00Z');
  return time;
}

function writeCursor({ log = 0, group, skip }: LogCursor): string {
  return `${log * GROUPS_PER_LOG + group}-${skip}`;
}

function readCursor(text: string): LogCursor {
  const [position, skip] = text.split('-').map(Number);
  return { log: Math.floor(position / GROUPS_PER_LOG) || undefined, group: position % GROUPS_PER_LOG, skip };
}
