/** Over HTTP, many sessions share their requests. */
import { expect, test } from 'vitest';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast } from '../../../src/client/index.ts';
import type { SendHttp } from '../../../src/client/transport/web-socket.ts';
import { settled } from '../model-world.ts';
import { Stage } from '../stage.ts';

const TTL_MS = 10_000;
const SESSIONS = 300;

test('hundreds of sessions need far fewer requests than keep-alives', async () => {
  const stage = new Stage({});
  const host = stage.machine.host();
  let requests = 0;
  const sendHttp: SendHttp = (url, request) => {
    requests++;
    return host.sendHttp(url, request);
  };
  const holdfast = new Holdfast({ url: 'http://a', transport: http, ttlMs: TTL_MS }, { ...host, sendHttp });
  const sessions = await settled(
    stage.world,
    Promise.all(Array.from({ length: SESSIONS }, () => holdfast.session())),
  );
  await stage.pass(3 * TTL_MS);
  expect(sessions.filter(({ signal }) => signal.aborted)).toHaveLength(0);
  expect(requests).toBeLessThan(stage.requests.length / 4);
});
