/** Tests that any of several processes serves any request, whichever process owns the slot. */
import { expect, test } from 'vitest';
import { BinarySocket, JsonSocket } from '../../../harness/sockets.ts';
import type { Several } from './several.ts';
import { until } from '../../../harness/patience.ts';

export const anyProcess = (several: Several): void => {
  const names = (tag: string, count = 60) => Array.from({ length: count }, (_, i) => `${tag}/${i}`);

  test('a lock acquired at one process is renewed, read, verified, denied and released at the others', async () => {
    const [first, second, third] = several.https;
    for (const name of names('passed', 20)) {
      const { status, body } = await first.acquire(name, { ttlMs: 60_000, owner: 'me' });
      expect(status).toBe(201);
      const { lockToken, fencingToken } = body;
      expect((await second.acquire(name, { lockToken, owner: 'me' })).status).toBe(200);
      expect((await third.acquire(name)).body).toMatchObject({
        code: 'lock_held',
        holder: { owner: 'me', fencingToken },
      });
      expect((await second.renew(name, lockToken)).body).toMatchObject({ fencingToken, ttlMs: 60_000 });
      expect((await third.get(name)).body).toMatchObject({
        held: true,
        holders: [{ owner: 'me', fencingToken }],
      });
      expect((await first.verify(name, { lockToken })).body).toMatchObject({ current: true, fencingToken });
      expect((await third.release(name, lockToken)).status).toBe(204);
      expect((await second.release(name, lockToken)).status).toBe(410);
      const next = await second.acquire(name);
      expect(next.body.fencingToken).toBeGreaterThan(fencingToken);
    }
  });

  test('requests on one lock from one socket take effect in the order sent, through either WebSocket', async () => {
    for (const { wsUrl } of several.places) {
      const json = await JsonSocket.open(wsUrl);
      const lockToken = 'one-token-of-22-chars.';
      const requests = names(`order/${wsUrl}`).flatMap((name) => [
        { op: 'acquire', name, lockToken },
        { op: 'acquire', name },
        { op: 'release', name, lockToken },
        { op: 'release', name, lockToken },
      ]);
      const statuses = (await json.askAll(requests)).map(({ status }) => status);
      expect(statuses).toEqual(names('x').flatMap(() => [201, 409, 204, 410]));
      json.close();
      const binary = await BinarySocket.open(wsUrl);
      const token = Buffer.from('one token, 16 B.');
      const packed = names(`packed/${wsUrl}`).flatMap((name) => [
        { op: 'acquire', name, token } as const,
        { op: 'get', name } as const,
        { op: 'release', name, token } as const,
        { op: 'get', name } as const,
      ]);
      const responses = await binary.askAll(packed);
      expect(responses.map(({ status, held }) => [status, held])).toEqual(
        names('x').flatMap(() => [
          [201, false],
          [200, true],
          [204, false],
          [200, false],
        ]),
      );
      binary.close();
    }
  });

  test('each runs a batch over the slots of all processes, and lists the locks of all', async () => {
    for (const [i, http] of several.https.entries()) {
      const all = names(`batch-${i}`, 300);
      const { status, body } = await http.batch(all.map((name) => ({ op: 'acquire', name, ttlMs: 60_000 })));
      expect(status).toBe(200);
      expect(new Set(body.results.map((result: { status: number }) => result.status))).toEqual(
        new Set([201]),
      );
    }
    for (const http of several.https) {
      const found: string[] = [];
      for (let cursor = ''; ;) {
        const page = await http.call('GET', `/v1/locks?prefix=batch-&limit=250${cursor}`);
        expect(page.status).toBe(200);
        found.push(...page.body.locks.map(({ name }: { name: string }) => name));
        if (page.body.nextCursor === undefined) break;
        cursor = `&cursor=${encodeURIComponent(page.body.nextCursor)}`;
      }
      expect(found.toSorted()).toEqual(several.https.flatMap((_, i) => names(`batch-${i}`, 300)).toSorted());
    }
  });

  test('each reports the busiest locks of the whole cluster', async () => {
    const all = names('top', 30);
    await Promise.all(all.map((name) => several.https[0].acquire(name, { ttlMs: 60_000 })));
    const rejected = await Promise.all(
      all.flatMap((name) => several.https.map((http) => http.acquire(name))),
    );
    expect(new Set(rejected.map(({ status }) => status))).toEqual(new Set([409]));
    for (const http of several.https) {
      const body = await http.completeReport('/v1/top?by=contention&limit=100&prefix=top%2F');
      expect(body.locks.map(({ name }: { name: string }) => name).toSorted()).toEqual(all.toSorted());
      for (const lock of body.locks)
        expect(lock).toMatchObject({ waited: several.https.length, taken: 1, holders: [{}] });
    }
  });

  test('each reports the activity of all processes', async () => {
    const all = new Set(
      await Promise.all(
        several.https.map(async (http) => (await http.call('GET', '/v1/activity')).body.process),
      ),
    );
    for (const http of several.https) {
      const body = await http.completeReport('/v1/activity?scope=cluster');
      expect(new Set(body.processes.map(({ process }: { process: string }) => process))).toEqual(all);
      for (const { ops } of body.processes) expect(ops.acquire).toBeGreaterThan(0);
    }
  });

  test('each reports the other processes, its links to them, and the owners of the slots', async () => {
    for (const [i, http] of several.https.entries()) {
      await until(
        async () => {
          const { body } = await http.call('GET', '/v1/cluster');
          const others = body.processes.filter(({ self }: { self: boolean }) => !self);
          expect(others.map(({ address }: { address: string }) => address).toSorted()).toEqual(
            several.places
              .filter((_, other) => other !== i)
              .map((place) => place.address)
              .toSorted(),
          );
          expect(others.map(({ link }: { link: string }) => link)).toEqual(others.map(() => 'up'));
          const { commit } = body.process;
          expect(commit).toMatch(/^[0-9a-f]{40}/);
          for (const one of body.processes) expect(one.commit).toBe(commit);
          const counts = body.shards.map(({ slots }: { slots: number }) => slots);
          expect(counts[0] + counts[1]).toBe(4096);
          const owners: { process: string }[] = [...body.shards[0].owners, ...body.shards[1].owners];
          expect(new Set(owners.map((owner) => owner.process)).size).toBe(several.places.length);
          expect(owners.length).toBeLessThan(several.places.length * body.process.lanes + body.shards.length);
        },
        { interval: 100 },
      );
    }
  });
};
