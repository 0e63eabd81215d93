/** Reads and continues the audit logs, PostgreSQL tables and S3 archives that released versions wrote. */
import { cp, readdir, readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../src/audit/archive/postgres/database.ts';
import { eventsOfCluster, spansOfClusters } from '../../../src/audit/archive/postgres/queries.ts';
import { Objects } from '../../../src/audit/archive/s3/objects.ts';
import { restoreDay } from '../../../src/audit/archive/s3/restore.ts';
import { AuditLog } from '../../../src/audit/log/log.ts';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import { parseS3Location } from '../../../src/platform/config/urls/s3-url.ts';
import { CopyingChain } from '../../../harness/copying-chain.ts';
import { textOf } from '../../../harness/servers/audit-events.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { type S3Server, startS3 } from '../../../harness/servers/s3.ts';
import { useCredentials } from '../../audit/live/s3-credentials.ts';
import { TRAIL_SLOTS } from '../../audit/random-trail.ts';
import { useFolder } from '../../folder.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { releasesWith, unpack } from './stored/archives.ts';
import {
  auditModulesOf,
  ENTRIES,
  IDENTITY,
  makeTrail,
  RETENTION,
  type StoredTrail,
} from './stored/audit-trail.ts';

const FILE = 'audit.tar.gz';

const root = useFolder();
let postgres: PostgresServer;
let s3: S3Server;

beforeAll(async () => {
  if (postgresMissing) return;
  [postgres, s3] = await Promise.all([startPostgres(root, ['fsync=off']), startS3(root)]);
  await s3.createBucket('audit');
  useCredentials(s3);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await Promise.all([postgres?.stop(), s3?.stop()]);
});

async function runSql(url: string, sql: string): Promise<void> {
  const client = new Client({ connectionString: url });
  await client.connect();
  await client.query(sql).finally(() => client.end());
}

async function emptyArchive(name: string) {
  await runSql(postgres.url, `CREATE DATABASE ${name}`);
  const location = parseS3Location(`s3://audit/${name}`, s3.client.endpoint);
  return { postgres: postgres.url.replace(/postgres$/, name), s3: location };
}

function bySlot(entries: StoredTrail['entries']): string[] {
  return entries.flatMap(({ events }) => events).toSorted((a, b) => JSON.parse(a).slot - JSON.parse(b).slot);
}

type Version = { AuditLog: typeof AuditLog; Chain: typeof CopyingChain };
const THIS_VERSION: Version = { AuditLog, Chain: CopyingChain };

async function append(version: Version, path: string, entries: StoredTrail['entries']): Promise<void> {
  const log = version.AuditLog.open(path, IDENTITY.cluster, RETENTION);
  const chain = new version.Chain(IDENTITY, log.heads());
  // No time passes between the groups, so the log counts as busy from the third on.
  for (const { shard, base64 } of entries) {
    chain.stream(shard, Buffer.from(base64, 'base64'), log);
    await log.write({ heads: chain.takeChanged(), positions: {} }, 0);
  }
  await log.indexOlderGroups(() => false);
  await log.close();
}

async function expectLog(version: Version, path: string, entries: StoredTrail['entries']): Promise<void> {
  const log = version.AuditLog.openToRead(path);
  try {
    expect(TRAIL_SLOTS.flatMap((slot) => [...log.eventsOfSlot(slot)])).toEqual(bySlot(entries));
    const ofPrincipal = bySlot(entries)
      .map((text) => JSON.parse(text))
      .filter(({ namespace, principal, by }) => namespace === 't' && [principal, by].includes('ci'));
    expect(ofPrincipal).not.toEqual([]);
    const found = log.find({ about: { principal: 'ci' }, namespace: 't', limit: 1_000 });
    expect(found.events).toHaveLength(ofPrincipal.length);
  } finally {
    await log.close();
  }
}

describe.each(releasesWith(FILE))('the audit trail of %s', (release) => {
  const folder = join(root, release);
  let trail: StoredTrail;
  beforeAll(async () => {
    await unpack({ release, file: FILE }, folder, async (program, into) =>
      makeTrail(program, into, await emptyArchive(`by_${release}`)),
    );
    trail = JSON.parse(await readFile(join(folder, 'trail.json'), 'utf8')) as StoredTrail;
  });

  async function copyOfLog(name: string): Promise<string> {
    await cp(join(folder, 'log'), join(folder, name), { recursive: true });
    return join(folder, name);
  }

  it('has the same events and hashes', () => {
    const chain = new CopyingChain(IDENTITY, new Map());
    expect(bySlot(trail.entries).length).toBeGreaterThan(200);
    for (const { shard, base64, events } of trail.entries)
      expect(chain.add(shard, Buffer.from(base64, 'base64')).map(textOf)).toEqual(events);
  });

  it('is read from its log, and continues there', async () => {
    const path = await copyOfLog('upgraded');
    await expectLog(THIS_VERSION, path, trail.entries.slice(0, ENTRIES.logged));
    await append(THIS_VERSION, path, trail.entries.slice(ENTRIES.logged));
    await expectLog(THIS_VERSION, path, trail.entries);
  });

  if (release === LATEST_RELEASE)
    it.skipIf(releaseMissing)('continues in its log after a rollback', async () => {
      const released: Version = await auditModulesOf((await provideRelease(release)).path);
      const path = await copyOfLog('rolled-back');
      await append(THIS_VERSION, path, trail.entries.slice(ENTRIES.logged, -10));
      await append(released, path, trail.entries.slice(-10));
      for (const version of [released, THIS_VERSION]) await expectLog(version, path, trail.entries);
    });

  it.skipIf(postgresMissing)('is read from its tables, and restored from its objects', async () => {
    const archive = await emptyArchive(`of_${release}`);
    // A line that begins with a backslash is a command of psql.
    const dump = await readFile(join(folder, 'postgres.sql'), 'utf8');
    await runSql(archive.postgres, dump.replaceAll(/^\\(un)?restrict .*/gm, ''));
    const objects = new Objects(archive.s3);
    for (const entry of await readdir(join(folder, 's3'), { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      if (entry.isFile()) await objects.put(relative(join(folder, 's3'), path), await readFile(path));
    }
    const database = new Database(archive.postgres);
    onTestFinished(() => database.close());
    const stored = async (): Promise<string[]> => {
      const texts: string[] = [];
      for await (const { event } of eventsOfCluster(database, IDENTITY.cluster, trail.archivedDay))
        texts.push(event);
      return texts;
    };

    expect(await stored()).toEqual(bySlot(trail.entries.slice(ENTRIES.archived)));
    expect(await spansOfClusters(database)).toMatchObject([{ cluster: IDENTITY.cluster }]);
    await restoreDay(database, objects, trail.archivedDay);
    expect(await stored()).toEqual(bySlot(trail.entries));
  });
});
