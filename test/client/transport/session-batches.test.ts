/** Over HTTP, many sessions share their requests. */
import { expect, test } from 'vitest';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast } from '../../../src/client/index.ts';
import type { SendHttp } from '../../../src/client/transport/web-socket.ts';
import { settled } from '../model-world.ts';
import { Stage } from '../stage.ts';

const TTL_MS = 10_000;
const SESSIONS = 300;

/** Keeps the sessions for three TTLs. The server rejects each batch that has `op` with `problem`. */
async function keepSessions(op?: string, problem?: { status: number; code: string; errors?: object[] }) {
  const stage = new Stage({});
  const host = stage.machine.host();
  const counts = { requests: 0, rejected: 0 };
  const sendHttp: SendHttp = async (url, request) => {
    counts.requests++;
    if (!problem || !(request.body as string | undefined)?.includes(`"op":"${op}`))
      return host.sendHttp(url, request);
    counts.rejected++;
    return {
      status: problem.status,
      text: JSON.stringify({ type: `urn:holdfast:error:${problem.code}`, ...problem }),
    };
  };
  const holdfast = new Holdfast({ url: 'http://a', transport: http, ttlMs: TTL_MS }, { ...host, sendHttp });
  const sessions = await settled(
    stage.world,
    Promise.all(Array.from({ length: SESSIONS }, () => holdfast.session())),
  );
  await stage.pass(3 * TTL_MS);
  expect(sessions.filter(({ signal }) => signal.aborted)).toHaveLength(0);
  return { ...counts, ops: stage.requests.length };
}

test('hundreds of sessions need far fewer requests than keep-alives', async () => {
  const { requests, ops } = await keepSessions();
  expect(requests).toBeLessThan(ops / 4);
});

test('an older server gets single requests after it has rejected the first batches', async () => {
  const errors = [{ pointer: '/ops/0/op', detail: 'must be one of acquire, renew' }];
  expect(await keepSessions('session.', { status: 400, code: 'bad_request', errors })).toMatchObject({
    rejected: 2,
  });
});

test("an older server's rate limit holds up no keep-alive", async () => {
  const { rejected } = await keepSessions('session.keepalive', { status: 429, code: 'rate_limited' });
  expect(rejected).toBeGreaterThan(0);
});

test.each(['sessions', 'locks'])(
  "an older server's silent shard ends no %s on the other one",
  async (what) => {
    const stage = new Stage({});
    const host = stage.machine.host();
    const rejection = {
      type: 'urn:holdfast:error:bad_request',
      code: 'bad_request',
      errors: [{ pointer: '/stragglerMs' }],
    };
    let silent: string[] = [];
    const sendHttp: SendHttp = async (url, request) => {
      const text = url + (request.body as string);
      if (text.includes('stragglerMs')) return { status: 400, text: JSON.stringify(rejection) };
      return silent.some((one) => text.includes(one)) ? new Promise(() => {}) : host.sendHttp(url, request);
    };
    const holdfast = new Holdfast({ url: 'http://a', transport: http, ttlMs: TTL_MS }, { ...host, sendHttp });
    const hold = async (i: number) => (what === 'locks' ? holdfast.acquire(`lock-${i}`) : holdfast.session());
    const held = await settled(stage.world, Promise.all(Array.from({ length: 100 }, (_, i) => hold(i))));
    silent = held
      .filter((_, i) => i % 2 === 0)
      .map((one) => ('name' in one ? `"${one.name}"` : one.sessionId));
    await stage.pass(2 * TTL_MS);
    expect(held.map(({ signal }) => signal.aborted)).toEqual(held.map((_, i) => i % 2 === 0));
  },
);
