/** A gateway in front of an owner of the previous release. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { Stage } from '../stores.ts';

describe.skipIf(etcdMissing || releaseMissing)('a gateway and the previous release', () => {
  const stage = new Stage('etcd', [1]);
  beforeAll(() => stage.open(), PROVISION_MS);
  afterAll(() => stage.close());

  test('serve locks, sessions and listings together, until the owner is upgraded', async () => {
    const old = await stage.start({ program: (await provideRelease(LATEST_RELEASE)).path });
    const gateway = await stage.start({ args: ['--role', 'gateway'] });
    const { http } = stage;
    const { lockToken } = (await http.acquire('plain', { ttlMs: 3_600_000 })).body;
    const { sessionId } = (await http.call('POST', '/v1/sessions', { body: { ttlMs: 600_000 } })).body;
    expect((await http.acquire('bound', { sessionId })).status).toBe(201);
    expect((await http.call('GET', '/v1/locks')).body.locks).toHaveLength(2);
    expect((await http.call('GET', '/v1/locks/plain/history')).status).toBe(404);
    expect(gateway.output).not.toContain('not connected to a peer');

    await stage.join({});
    await old.stop();
    await until(async () => expect((await http.renew('plain', lockToken)).status).toBe(200));
    expect((await http.session('DELETE', sessionId)).status).toBe(204);
  });
});
