import { Writable } from 'node:stream';
import * as fc from 'fast-check';
import { pino } from 'pino';
import { expect, test } from 'vitest';
import { ecsOptions } from '../../src/platform/ecs.ts';
import { LIMITS } from '../../src/platform/limits.ts';

type Line = Record<string, unknown>;

/** What the log writes for this call, as bytes. */
function bytesOf(fields: object, message: string): Buffer {
  const parts: Buffer[] = [];
  const out = new Writable({
    write: (part: Buffer, _, done) => {
      parts.push(part);
      done();
    },
  });
  pino(ecsOptions(), out).warn(fields, message);
  return Buffer.concat(parts);
}

const lineOf = (fields: object, message: string): Line =>
  JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytesOf(fields, message))) as Line;

test('a line has the names of the schema, and everything else under holdfast', () => {
  const fields = {
    requestId: 'r-1',
    code: 'moving',
    op: 'acquire',
    shard: 's0',
    workers: 2,
    gone: undefined,
  };
  const line = lineOf({ ...fields, removed: ['a', 'b'], more: { deep: { deeper: 1 } } }, 'it failed');
  expect(line).toEqual({
    '@timestamp': expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z$/),
    'log.level': 'warn',
    message: 'it failed',
    'ecs.version': '8.11.0',
    'service.name': 'holdfast',
    'service.version': expect.stringMatching(/^\d+\.\d+\.\d+/),
    'event.dataset': 'holdfast',
    'host.hostname': expect.any(String),
    'process.pid': process.pid,
    'http.request.id': 'r-1',
    'error.code': 'moving',
    'event.action': 'acquire',
    holdfast: { shard: 's0', workers: 2, removed: 'a, b', more: '{ deep: { deeper: 1 } }' },
  });
});

test('an error is logged with its type, stack and causes', () => {
  const err = new TypeError('no worker', { cause: new Error('the thread has ended') });
  expect(lineOf({ err }, 'unexpected')).toMatchObject({
    'error.type': 'TypeError',
    'error.message': 'no worker: the thread has ended',
    'error.stack_trace': expect.stringMatching(
      /^TypeError: no worker\n.*ecs\.test[^]*caused by: Error: the thread/,
    ),
  });
  expect(lineOf({ err: 'a text' }, 'unexpected')).toMatchObject({ 'error.message': 'a text' });
});

test('any text stays text, on one line of bounded length', async () => {
  const cut = (text: string, max: number): string =>
    new TextDecoder().decode(new TextEncoder().encode(text.length > max ? `${text.slice(0, max)}…` : text));
  const long = fc
    .tuple(fc.string({ unit: 'binary' }), fc.nat(6_000))
    .map(([text, more]) => text + '\ud83d\udd12"\n\u0000'.repeat(more));
  await fc.assert(
    fc.property(long, long, (message, shard) => {
      const bytes = bytesOf({ shard, err: new Error(shard) }, message);
      expect(bytes.indexOf('\n')).toBe(bytes.length - 1);
      expect(bytes.length).toBeLessThan(256 * 1024);
      const line = lineOf({ shard }, message);
      expect(line.message).toBe(cut(message, LIMITS.logMessageCharactersMax));
      expect(line.holdfast).toEqual({ shard: cut(shard, LIMITS.logTextCharactersMax) });
    }),
  );
});
