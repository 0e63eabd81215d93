/** Tests processes of a released and the current version on the same shard, as in a rolling upgrade. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { eachEntry } from '../../../src/storage/store.ts';
import { READABLE_FORMATS } from '../../../src/storage/slots/formats.ts';
import { decodeTermRecord, TERM_PREFIX, type TermRecord } from '../../../src/storage/slots/records.ts';
import { changeTtlRecord, keptMsMax, readTtlRecord } from '../../../src/storage/slots/longest-ttl.ts';
import { PROVISION_MS, shardOn, startTestEtcd, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { Processes, type ManagedProcess } from '../../../harness/servers/processes.ts';
import { provideRelease, RELEASES, RELEASES_TO_RUN } from '../../../harness/servers/release.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { HttpClient } from '../http.ts';
import { until } from '../../../harness/patience.ts';

interface Held {
  readonly name: string;
  readonly lockToken: string;
  readonly fencingToken: number;
}

/** Enough locks that each process owns some of them. */
const LOCKS = 24;

describe.skipIf(etcdMissing || releaseMissing).each(RELEASES_TO_RUN)(
  'a rolling upgrade from %s',
  (release) => {
    /** The first release knows no formats, slot moves, audit trail or TTL records. */
    const isFirst = release === RELEASES[0];
    let folder: Awaited<ReturnType<typeof temporaryFolder>>;
    let etcd: EtcdCluster;
    let processes: Processes;
    const held: Held[] = [];
    beforeAll(async () => {
      folder = await temporaryFolder();
      etcd = await startTestEtcd();
      const { path: program } = await provideRelease(release);
      processes = await Processes.start({
        count: 2,
        etcd: [etcd.endpoints],
        folder: folder.path,
        program,
        args: ['--workers', '1', '--request-timeout-ms', '60000'],
        // The first release doesn't know this setting, and has to read what the new one writes with it.
        env: { HOLDFAST_AUDIT: 'audit' },
      });
    }, PROVISION_MS);
    afterAll(async () => {
      await processes?.kill();
      await etcd?.stop();
      await folder?.remove();
    });

    const at = (place: ManagedProcess) => new HttpClient(place.url);

    async function take(place: ManagedProcess, prefix: string): Promise<void> {
      for (let i = 0; i < LOCKS; i++) {
        const { status, body } = await at(place).acquire(`${prefix}-${i}`, { ttlMs: 600_000 });
        expect(status, JSON.stringify(body)).toBe(201);
        held.push(body as Held);
      }
    }

    /**
     * Sends the request through each of `places`, so that one of them must forward
     * it to the owner of the lock.
     */
    async function expectAllHeld(places: readonly ManagedProcess[]): Promise<void> {
      for (const place of places) {
        for (const { name, lockToken, fencingToken } of held) {
          const { status, body } = await at(place).renew(name, lockToken);
          expect([name, status, body.fencingToken]).toEqual([name, 200, fencingToken]);
          expect((await at(place).acquire(name)).status).toBe(409);
        }
      }
    }

    async function upgrade(place: ManagedProcess): Promise<void> {
      await place.stop();
      place.program = undefined;
      await place.start();
      await processes.settled();
    }

    async function terms(): Promise<Map<string, TermRecord>> {
      const found = new Map<string, TermRecord>();
      const store = openEtcdStore(shardOn(etcd));
      await eachEntry(store, TERM_PREFIX, {}, ({ value }) => {
        const record = decodeTermRecord(value);
        found.set(record.address, record);
      });
      await store.close();
      return found;
    }

    it('keeps every lock while both versions serve, and each forwards to the other', async () => {
      const [first, second] = processes.places;
      await take(first, 'before');
      await upgrade(first);
      await take(first, 'at-new');
      await take(second, 'at-old');
      const owners = await Owners.read([etcd.endpoints]);
      expect(new Set(held.map(({ name }) => owners.addressOf(name)))).toEqual(
        new Set([first.address, second.address]),
      );
      await expectAllHeld(processes.places);
      const living = await terms();
      expect(living.get(first.address)!.formats).toEqual(READABLE_FORMATS);
      expect(living.get(second.address)!.formats === undefined).toBe(isFirst);
    });

    it('lets a client wait at one version for a lock that is released at the other', async () => {
      for (const [here, there] of [processes.places, [...processes.places].reverse()]) {
        for (const name of ['hand-off-1', 'hand-off-2', 'hand-off-3', 'hand-off-4']) {
          const holder = await at(here).acquire(name);
          const waiter = at(there).acquire(name, { waitMs: 10_000 });
          while ((await at(here).get(name)).body.queueLength === 0);
          expect((await at(here).release(name, holder.body.lockToken)).status).toBe(204);
          const { status, body } = await waiter;
          expect(status).toBe(201);
          expect((await at(there).release(name, body.lockToken)).status).toBe(204);
        }
      }
    });

    if (isFirst)
      it('changes no shards while the old version runs, because it could not find a moved slot', async () => {
        const [first, second] = processes.places;
        const { status, body } = await at(first).call('POST', '/v1/shards/apply', {
          body: { shards: [shardOn(etcd)] },
        });
        expect([status, body.code]).toEqual([409, 'shards_refused']);
        expect(body.detail).toContain(`process ${second.address} has version`);
      });

    it('can be rolled back: the old version reads what the new one wrote before it was killed', async () => {
      const [first, second] = processes.places;
      await first.kill();
      // Until it notices the closed link, a forwarded request has an unknown outcome.
      await until(async () => expect(await second.slotsOwned()).toBe(LIMITS.slots), { timeout: 90_000 });
      await expectAllHeld([second]);
      await first.start();
      await processes.settled();
    });

    it('ends with the new version alone, and every lock as it was', async () => {
      const [, second] = processes.places;
      await upgrade(second);
      await expectAllHeld(processes.places);
      for (const { name, lockToken } of held)
        expect((await at(second).release(name, lockToken)).status).toBe(204);
    });

    if (isFirst)
      it('leaves an audit trail that says where the old version wrote no events', async () => {
        const [first] = processes.places;
        const begins = new Set<string>();
        for (const { name, fencingToken } of held) {
          const { body } = await at(first).call('GET', `/v1/locks/${name}/history`);
          const events = body.events as { event: string; number: number; lock?: string }[];
          expect(events.find(({ lock }) => lock === name)!.event).toBe('released');
          const granted = events.find(({ number }) => number === fencingToken);
          const gap = events.find(({ event, number }) => event === 'gap' && number >= fencingToken);
          begins.add(granted?.event ?? gap!.event);
        }
        expect(begins).toEqual(new Set(['granted', 'gap']));
      });

    if (isFirst)
      it('forgets that all TTLs were recorded when the old version comes back', async () => {
        const [first] = processes.places;
        const store = openEtcdStore(shardOn(etcd));
        try {
          expect((await readTtlRecord(store)).record.keptMs).toBe(0);
          await changeTtlRecord(store, (note) => ({ ...note, keptMs: keptMsMax() }));
          await first.stop();
          first.program = (await provideRelease(release)).path;
          await first.start();
          await processes.settled();
          expect((await readTtlRecord(store)).record.keptMs).toBe(0);
        } finally {
          await store.close();
        }
      });
  },
);
