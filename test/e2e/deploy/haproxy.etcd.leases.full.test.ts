/** Which responses the supplied HAProxy configuration retries on another process. */
import { once } from 'node:events';
import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { Haproxy } from '../../../src/cli/dev/servers/haproxy.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { type Rig, startRig } from '../../api/rig/rig.ts';
import { HttpClient } from '../http.ts';
import { useFolder } from '../../folder.ts';
import { until } from '../../../harness/patience.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';

describe.skipIf(haproxyMissing)('HAProxy', () => {
  const folder = useFolder();
  let rigs: Rig[];
  let haproxy: Haproxy;

  beforeEach(async () => {
    rigs = [await startRig({ process: 1 }), await startRig({ process: 2 })];
    const [port] = await freePorts(1);
    const backends = rigs.map(({ id, port: own }) => ({ name: id, port: own }));
    haproxy = await Haproxy.start({ binary: await provideProgram('haproxy'), folder, port, backends });
  });

  afterEach(async () => {
    await haproxy?.stop();
    for (const rig of rigs) rig.stop();
  });

  test('passes `overloaded` on after one attempt, as a process sends it to a direct client', async () => {
    const attempts = vi.fn(() => true);
    for (const { front } of rigs) vi.spyOn(front.connections, 'full').mockImplementation(attempts);
    const attemptsOf = async (url: string): Promise<number> => {
      attempts.mockClear();
      const { status, body } = await new HttpClient(url).acquire('job');
      expect([status, body.status, body.code]).toEqual([503, 503, 'overloaded']);
      return attempts.mock.calls.length;
    };
    expect(await attemptsOf(haproxy.url)).toBe(await attemptsOf(rigs[0].url));
  });

  test('retries a POST whose body arrives after its headers', async () => {
    const holders = await holdEverywhere();
    const body = '{"waitMs":200000}';
    const headers = { 'content-type': 'application/json', 'content-length': body.length };
    const post = request(`${haproxy.url}/v1/locks/job`, { method: 'POST', headers, agent: false });
    const responded = once(post, 'response');
    post.flushHeaders();
    await sleep(200);
    post.end(body);
    await stopProcessOfWait(holders);
    expect((await responded)[0].resume().statusCode).toBe(201);
  });

  test('moves a wait to another process when its own begins to stop', async () => {
    const holders = await holdEverywhere();
    const wait = new HttpClient(haproxy.url).acquire('job', { waitMs: 200_000 });
    await stopProcessOfWait(holders);
    expect((await wait).status).toBe(201);
  });

  /** The rigs share no locks, so each needs a holder. Returns their tokens. */
  async function holdEverywhere(): Promise<string[]> {
    const holding = rigs.map(({ url }) => new HttpClient(url).acquire('job', { ttlMs: 600_000 }));
    return (await Promise.all(holding)).map(({ body }) => body.lockToken);
  }

  /** Also frees the lock in the other process. */
  async function stopProcessOfWait(holders: readonly string[]): Promise<void> {
    await until(() => rigs.some(({ worker }) => worker.waiters.length > 0));
    const other = rigs.findIndex(({ worker }) => worker.waiters.length === 0);
    rigs[1 - other].front.core.rejectClients();
    await new HttpClient(rigs[other].url).release('job', holders[other]);
  }
});
