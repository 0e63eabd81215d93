/** The process of one flood, which must not delay the healthy clients. It reports its outcomes when it is done. */
import { once } from 'node:events';
import { stringify } from 'node:querystring';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { Client } from 'undici';
import { WebSocket } from 'ws';
import { needsLockToken } from '../../../src/protocol/field-checks.ts';
import { ROUTES } from '../../../src/protocol/openapi/routes.ts';
import { Flood } from '../../sim/overload/generated/flood.ts';
import type { FloodKind } from '../../sim/overload/generated/kinds.ts';
import { isPolled, pathOf, ROUTE_OF_OP } from '../../sim/overload/generated/routes.ts';
import { type Call, kindOf, SocketCalls, type Wire } from '../../sim/overload/generated/wire.ts';

export interface FloodOrder {
  readonly kind: FloodKind;
  readonly prefix: string;
  readonly urls: readonly string[];
  readonly key: string;
  readonly ms: number;
  readonly opsPerMs: number;
}

const STEP_MS = 10;
const CONNECT_MS_MAX = 120_000;

const [{ kind, prefix, urls, key, ms, opsPerMs }] = (await once(process, 'message')) as [FloodOrder];
const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' };
/** Shared, to make connecting cheaper. */
const tls = { secureContext: createSecureContext() };
/** Not every response is an outcome: a watch stays open. */
let hasResponse = false;
let connections = 0;
const nextUrl = (): string => urls[connections++ % urls.length];

function overSocket(): Wire {
  const calls = new SocketCalls(kind.transport === 'binary');
  let opened: Promise<WebSocket> | undefined;
  const open = (resolve: (socket: WebSocket) => void): void => {
    const socket = new WebSocket(`${nextUrl()}/v1/ws`, `holdfast.v1.${calls.isBinary ? 'bin' : 'json'}`, {
      headers,
      ...tls,
    });
    socket.on('open', () => resolve(socket)).on('message', (frame: Buffer) => calls.received(frame));
    socket.once('message', () => (hasResponse = true));
    // A close follows each error.
    socket.on('error', () => {}).on('close', () => ((opened = undefined), calls.closed()));
  };
  return (some) => {
    const frame = calls.frameOf(some);
    void (opened ??= new Promise(open)).then((socket) => socket.send(frame, { binary: calls.isBinary }));
  };
}

function requestOf(calls: readonly Call[]): {
  method: string;
  path: string;
  body?: string;
  headers?: Record<string, string>;
} {
  if (kind.transport === 'http')
    return { method: 'POST', path: '/v1/batch', body: JSON.stringify({ ops: calls.map(([one]) => one) }) };
  const { op, name, reason, ...fields } = calls[0][0];
  const { lockToken = '', sessionId = '', ...others } = fields;
  if (isPolled(op)) return { method: 'GET', path: pathOf(op, name!) };
  const { method, path: pattern } = ROUTES[ROUTE_OF_OP[op]];
  if (op === 'list') return { method, path: `${pattern}?${stringify(fields)}` };
  const path = pattern.replace('{name}', name ?? '') + (op === 'force' ? `?force=true&reason=${reason}` : '');
  const bodyOf = (some: object) => Object.keys(some).length > 0 && { body: JSON.stringify(some) };
  if (op === 'wait.cancel') return { method, path, ...bodyOf({ ...fields, reason }) };
  if (needsLockToken(kindOf({ op })))
    return { method, path, headers: { ...headers, 'holdfast-lock-token': lockToken }, ...bodyOf(others) };
  if (name === undefined && op !== 'session.open')
    return { method, path, headers: { ...headers, 'holdfast-session-id': sessionId } };
  return { method, path, ...bodyOf(fields) };
}

function overHttp(): Wire {
  const client = new Client(nextUrl(), { connect: tls });
  const send = async (calls: readonly Call[]): Promise<void> => {
    const text = await client
      .request({ headers, ...requestOf(calls) })
      .then(({ body }) => body.text())
      .catch(() => '{"code":"closed"}');
    // The metrics are no JSON.
    const { code, results } = JSON.parse(text.startsWith('{') ? text : '{}') as {
      code?: string;
      results?: { code?: string }[];
    };
    hasResponse ||= code !== 'closed';
    calls.forEach(([, onResponse], i) => onResponse(code ?? results?.[i].code ?? 'ok'));
  };
  return (calls) => void send(calls);
}

const isOverHttp = kind.transport === 'http' || kind.transport === 'single';
const flood = new Flood(kind, prefix, isOverHttp ? overHttp : overSocket);
async function run(forMs: number, isDone = (): boolean => false): Promise<void> {
  for (
    const endsAt = performance.now() + forMs;
    performance.now() < endsAt && !isDone();
    await sleep(STEP_MS)
  )
    flood.step(performance.now(), opsPerMs * STEP_MS);
}
// Thousands of TLS handshakes can take longer than the flood itself.
await run(CONNECT_MS_MAX, () => hasResponse);
if (!hasResponse) throw new Error('the flood got no response');
await run(ms);
process.send!(flood.outcomes, () => process.exit());
