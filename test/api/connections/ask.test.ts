import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { askForJson } from '../../../src/api/connections/ask.ts';
import { Connections } from '../../../src/api/connections/connections.ts';
import type { Op } from '../../../src/platform/op.ts';
import { writeJsonResponse } from '../../../src/protocol/binary/json-response.ts';
import { queryOp } from '../../../src/protocol/binary/queries.ts';
import { ResponseBytes } from '../../../src/protocol/binary/response.ts';
import type { TermInfo } from '../../../src/worker/channel/messages.ts';

const RECEIVED_AT = 100;

function asked(link: 'taken' | 'noLink' | 'full' = 'taken') {
  const connections = new Connections();
  const routing = { submitTo: (_worker: number, _op: Op) => {}, forwardList: () => link };
  const op = queryOp({ type: 'activity', historyMs: 0 });
  op.receivedAt = RECEIVED_AT;
  const caller = new AbortController();
  const again = () => askForJson({ connections, routing }, {} as TermInfo, op, caller.signal);
  const respond = (json: string) => {
    const source = new ResponseBytes();
    writeJsonResponse(source, op.id, json);
    connections.deliver(op.connection, source, 0, source.length);
    source.bytes.fill(0);
  };
  const left = () => [connections.open, connections.size, getEventListeners(caller.signal, 'abort').length];
  return { connections, op, caller, respond, left, again, result: again() };
}

type Scene = ReturnType<typeof asked>;

test.for<[string, (scene: Scene) => void, object]>([
  ['a response, whose buffer is then reused', (s) => s.respond('{"a":1}'), { body: { a: 1 } }],
  ['the empty page of an older version', (s) => s.respond('\0\0\0\0'), { code: 'mixed_versions' }],
  ['a rejection', (s) => s.connections.reject(s.op.connection, s.op.id, 'moving'), { code: 'moving' }],
  ['its signal', (s) => s.caller.abort(), { code: 'cancelled' }],
  ['the timeout', (s) => s.connections.sweep(0, RECEIVED_AT + 1), { code: 'shard_unavailable' }],
  ['a shutdown', (s) => s.connections.shutDown(), { code: 'draining' }],
])('a query is an open request until %s ends it', async ([, end, expected]) => {
  const scene = asked();
  scene.connections.sweep(0, RECEIVED_AT);
  expect(scene.left()).toEqual([1, 1, 1]);
  end(scene);
  scene.respond('{"late":true}');
  expect(await scene.result).toEqual(expected);
  expect(scene.left()).toEqual([0, 0, 0]);
});

test.for([
  ['noLink', 'shard_unavailable'],
  ['full', 'overloaded'],
] as const)('a query that the link does not take (%s) yields %s', async ([link, code]) => {
  const scene = asked(link);
  expect(await scene.result).toEqual({ code });
  expect(scene.left()).toEqual([0, 0, 0]);
});

test('nothing is sent after the signal, or after a shutdown', async () => {
  const [cancelled, stopped] = [asked(), asked()];
  cancelled.caller.abort();
  stopped.connections.shutDown();
  expect(await cancelled.again()).toEqual({ code: 'cancelled' });
  expect(await stopped.again()).toEqual({ code: 'draining' });
});
