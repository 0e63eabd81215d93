/** Hands a lock with a pending TTL from the client of one version to the client of another. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import * as current from '../../../src/client/index.ts';
import { Relay } from '../../client/live/relay.ts';
import { useFolder } from '../../folder.ts';
import { type HoldfastServer, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';

const LONG_MS = 3_600_000;
const PENDING_MS = 600_000;

describe.skipIf(releaseMissing)('a handle and the latest release', () => {
  const folder = useFolder();
  let server: HoldfastServer;
  let released: typeof current;
  beforeAll(async () => {
    server = await startHoldfast({ folder });
    const { path } = await provideRelease(LATEST_RELEASE);
    released = await import(pathToFileURL(join(path, 'dist/client/index.js')).href);
  });
  afterAll(() => server?.kill());

  it.each(['from', 'to'])('is safe from its pending TTL on the way %s the release', async (way) => {
    const [from, to] = way === 'from' ? [released, current] : [current, released];
    const relay = await Relay.start(server.port);
    const sender = new from.Holdfast({ url: relay.url });
    const receiver = new to.Holdfast({ url: server.url });
    onTestFinished(async () => {
      await Promise.all([sender.close({ graceMs: 0 }), receiver.close()]);
      relay.stop();
    });
    const lock = await sender.acquire(way, { ttlMs: LONG_MS });
    // This renewal gets no response, so it could still arrive at any time and shorten the TTL.
    relay.isCut = true;
    sender.renew(way, lock.lockToken, { ttlMs: PENDING_MS }).catch(() => undefined);
    const handle = JSON.parse(JSON.stringify(lock.detach())) as current.LockHandle;
    expect(handle).toMatchObject({ pendingTtlMs: PENDING_MS });

    const adopted = await receiver.adopt(handle);
    expect(adopted.fencingToken).toBe(lock.fencingToken);
    // A late renewal would carry the token that the adoption has replaced.
    expect(adopted.lockToken).not.toBe(lock.lockToken);
    await expect(receiver.renew(way, lock.lockToken)).rejects.toMatchObject({ code: 'not_held' });
  });
});
