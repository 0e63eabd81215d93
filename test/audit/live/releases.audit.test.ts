/** Compares events, logs and archives with those that the code of each release writes. 0.1.0 had no trail. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../src/audit/archive/postgres/database.ts';
import { DAY_MS, dayOf } from '../../../src/audit/archive/postgres/days.ts';
import { eventsOfCluster, spansOfClusters } from '../../../src/audit/archive/postgres/queries.ts';
import { SinkHealth } from '../../../src/audit/archive/retries.ts';
import { Objects } from '../../../src/audit/archive/s3/objects.ts';
import { restoreDay } from '../../../src/audit/archive/s3/restore.ts';
import { CopyingChain, type ChainedEvent } from '../../../harness/copying-chain.ts';
import { AuditLog } from '../../../src/audit/log/log.ts';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import { parseS3Location } from '../../../src/platform/config/urls/s3-url.ts';
import { eventOf, textOf } from '../../../harness/servers/audit-events.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { provideRelease, RELEASES_TO_RUN, releasesToRunSince } from '../../../harness/servers/release.ts';
import { type S3Server, startS3 } from '../../../harness/servers/s3.ts';
import { randomTrail, TRAIL_SLOTS } from '../random-trail.ts';
import { useCredentials } from './s3-credentials.ts';
import { until } from '../../../harness/patience.ts';

const IDENTITY = { cluster: '0123456789abcdef', secret: '00ff' };
const RETENTION = { days: 30, bytesMax: 1e9 };
const OLD_DAY = dayOf(Date.now() - 9 * DAY_MS);
const RELEASES = [
  { release: '97d1ec6', hasPermits: false, log: 'log', inPostgres: 'archive', inS3: 'archive' },
  ...releasesToRunSince('b1265511').map((release) => ({
    release,
    hasPermits: true,
    log: 'log/log',
    inPostgres: 'archive/postgres',
    inS3: 'archive/s3',
  })),
].filter(({ release }) => RELEASES_TO_RUN.includes(release));

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let postgres: PostgresServer;
let s3: S3Server;

beforeAll(async () => {
  folder = await temporaryFolder();
  if (postgresMissing) return;
  [postgres, s3] = await Promise.all([startPostgres(folder.path, ['fsync=off']), startS3(folder.path)]);
  await s3.createBucket('audit');
  useCredentials(s3);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await Promise.all([postgres?.stop(), s3?.stop()]);
  await folder.remove();
});

const bySlot = (events: readonly ChainedEvent[]): string[] =>
  events.toSorted((a, b) => a.slot - b.slot).map(textOf);

describe.each(RELEASES)(
  'the audit trail of $release',
  ({ release, hasPermits, log: logModule, inPostgres, inS3 }) => {
    const trail = randomTrail(1, Date.parse(OLD_DAY), hasPermits);
    /** The exports of the release's modules. */
    let old: any;

    beforeAll(async () => {
      const { path } = await provideRelease(release);
      const modules = [
        'chain',
        logModule,
        `${inPostgres}/database`,
        `${inPostgres}/rows`,
        `${inS3}/objects`,
        `${inS3}/old-days`,
      ];
      const urls = modules.map((module) => pathToFileURL(join(path, 'dist', 'audit', `${module}.js`)).href);
      old = Object.assign({}, ...(await Promise.all(urls.map((url) => import(url)))));
    });

    function eventsOf(
      entries: typeof trail,
      chain: CopyingChain = new old.Chain(IDENTITY, new Map()),
    ): ChainedEvent[] {
      // Since d6d2a892, a chain only streams its events.
      const add = chain.add ?? CopyingChain.prototype.add;
      return entries.flatMap(([shard, entry]) => add.call(chain, shard, entry));
    }

    it.each([2, 3, 4])('has the same events and hashes (seed %i)', (seed) => {
      const entries = randomTrail(seed, Date.parse(OLD_DAY), hasPermits);
      const [actual, expected] = [CopyingChain, old.Chain].map((Version: typeof CopyingChain) => {
        const chain = new Version(IDENTITY, new Map());
        const events = eventsOf(entries, chain).map(textOf);
        // Up to 0.9.0, `ordinal` is called `place`.
        const heads = [...chain.takeChanged()].map(([slot, { place, ordinal = place, ...rest }]: any) => [
          slot,
          { ...rest, ordinal },
        ]);
        return { events, heads: new Map(heads as any) };
      });
      expect(expected.events.length).toBeGreaterThan(1_000);
      expect(actual).toEqual(expected);
    });

    it('continues in its log after an upgrade and after a rollback', async () => {
      const path = join(folder.path, release);
      const writeAsRelease = async (entries: typeof trail): Promise<void> => {
        const log = old.AuditLog.open(path, IDENTITY.cluster, RETENTION);
        const chain = new old.Chain(IDENTITY, log.heads());
        if (log.take === undefined) {
          for (const [shard, entry] of entries) chain.stream(shard, entry, log);
          await log.write({ heads: chain.takeChanged(), positions: {} }, 0);
        } else {
          log.take(eventsOf(entries, chain), chain.takeChanged(), {});
          await log.write(0);
        }
        await log.close();
      };
      await writeAsRelease(trail.slice(0, 100));
      const upgraded = AuditLog.open(path, IDENTITY.cluster, RETENTION);
      const chain = new CopyingChain(IDENTITY, upgraded.heads());
      // No time passes between the groups, so the log counts as busy from the third on.
      for (let from = 100; from < 200; from += 20) {
        for (const [shard, entry] of trail.slice(from, from + 20)) chain.stream(shard, entry, upgraded);
        await upgraded.write({ heads: chain.takeChanged(), positions: {} }, 0);
      }
      await upgraded.close();
      await writeAsRelease(trail.slice(200));
      const events = eventsOf(trail);
      const ofPrincipal = events
        .map(eventOf)
        .filter(({ namespace, principal, by }) => namespace === 't' && [principal, by].includes('ci'));
      for (const Version of [AuditLog, old.AuditLog as typeof AuditLog]) {
        const log = Version.openToRead(path);
        expect(TRAIL_SLOTS.flatMap((slot) => [...log.eventsOfSlot(slot)])).toEqual(bySlot(events));
        const found = log.find({ about: { principal: 'ci' }, namespace: 't', limit: 1_000 });
        expect(found.events).toHaveLength(ofPrincipal.length);
        await log.close();
      }
    });

    it.skipIf(postgresMissing)('is read from its tables and restored from its objects', async () => {
      const admin = new Client({ connectionString: postgres.url });
      await admin.connect();
      await admin.query(`CREATE DATABASE of_${release}`).finally(() => admin.end());
      const url = postgres.url.replace(/postgres$/, `of_${release}`);
      const [database, oldDatabase] = [new Database(url), new old.Database(url)];
      onTestFinished(async () => void (await Promise.all([database.close(), oldDatabase.close()])));
      const stored = async (): Promise<string[]> => {
        const texts: string[] = [];
        for await (const { event } of eventsOfCluster(database, IDENTITY.cluster, OLD_DAY)) texts.push(event);
        return texts;
      };
      const texts = bySlot(eventsOf(trail));
      await oldDatabase.insert(texts.map(old.readArchived));
      expect(await stored()).toEqual(texts);
      expect(await spansOfClusters(database)).toMatchObject([{ cluster: IDENTITY.cluster }]);

      const location = parseS3Location(`s3://audit/${release}`, s3.client.endpoint);
      const objects = new old.Objects(location);
      const run = { report: () => {}, stop: new AbortController().signal, health: new SinkHealth() };
      if (old.OldDays === undefined) await old.archiveOldDays(oldDatabase, objects, run.report);
      else
        await until(() => new old.OldDays(oldDatabase, objects, run).archive(), {
          failFast: true,
          timeout: 100_000,
        });
      expect(await stored()).toEqual([]);
      await restoreDay(database, new Objects(location), OLD_DAY);
      expect(await stored()).toEqual(texts);
    });
  },
);
