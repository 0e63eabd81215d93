/** Makes the fixture of an audit trail with a release's own modules: its events, log, tables and S3 objects. */
import { execFile } from 'node:child_process';
import { mkdir, realpath, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { DAY_MS, dayOf } from '../../../../src/audit/archive/postgres/days.ts';
import { SinkHealth } from '../../../../src/audit/archive/retries.ts';
import { provideProgram } from '../../../../src/cli/dev/programs/table.ts';
import { ByteWriter } from '../../../../src/lock/journal/codec.ts';
import type { S3Location } from '../../../../src/platform/config/urls/s3-url.ts';
import { CopyingChain } from '../../../../harness/copying-chain.ts';
import { until } from '../../../../harness/patience.ts';
import { textOf } from '../../../../harness/servers/audit-events.ts';
import { randomTrail } from '../../../audit/random-trail.ts';

export const IDENTITY = { cluster: '0123456789abcdef', secret: '00ff' };
export const RETENTION = { days: 30, bytesMax: 1e9 };
/** The entries up to `archived` are of a day that went to S3. The log has those up to `logged`. */
export const ENTRIES = { archived: 30, logged: 40, all: 60 };

/** The contents of trail.json. Beside it are log/, postgres.sql and s3/. */
export interface StoredTrail {
  readonly archivedDay: string;
  readonly entries: readonly { shard: string; base64: string; events: string[] }[];
}

/** Returns the exports of the release's modules. */
export async function auditModulesOf(program: string): Promise<any> {
  const names = ['chain', 'log/log', 'archive/postgres/database', 'archive/postgres/rows'];
  const urls = [...names, 'archive/s3/objects', 'archive/s3/old-days'].map((name) =>
    pathToFileURL(join(program, 'dist', 'audit', `${name}.js`)),
  );
  return Object.assign({}, ...(await Promise.all(urls.map(({ href }) => import(href)))));
}

/** @param empty a database and a prefix in S3 for the release to write to */
export async function makeTrail(
  program: string,
  folder: string,
  empty: { readonly postgres: string; readonly s3: S3Location },
): Promise<void> {
  const old = await auditModulesOf(program);
  const nowMs = Date.now();
  const archivedDay = dayOf(nowMs - 9 * DAY_MS);
  const trail = (await randomTrail(1, Date.parse(archivedDay))).slice(0, ENTRIES.all);
  for (const [, entry] of trail.slice(ENTRIES.archived)) {
    const time = new ByteWriter(entry, 1);
    for (const word of [nowMs, nowMs / 2 ** 32]) time.u32(word);
  }
  const chain = new old.Chain(IDENTITY, new Map());
  const entries = trail.map(([shard, entry]) => ({
    shard,
    base64: Buffer.from(entry).toString('base64'),
    events: CopyingChain.prototype.add.call(chain, shard, entry).map(textOf),
  }));
  await writeFile(join(folder, 'trail.json'), JSON.stringify({ archivedDay, entries } satisfies StoredTrail));

  const log = old.AuditLog.open(join(folder, 'log'), IDENTITY.cluster, RETENTION);
  const logChain = new old.Chain(IDENTITY, log.heads());
  for (let from = 0; from < ENTRIES.logged; from += 10) {
    for (const [shard, entry] of trail.slice(from, from + 10)) logChain.stream(shard, entry, log);
    await log.write({ heads: logChain.takeChanged(), positions: {} }, from);
  }
  await log.close();
  await rm(join(folder, 'log', 'lock.mdb'));

  const database = new old.Database(empty.postgres);
  const objects = new old.Objects(empty.s3);
  await database.insert(entries.flatMap(({ events }) => events).map(old.readArchived));
  const run = { report: () => {}, stop: new AbortController().signal, health: new SinkHealth() };
  await until(() => new old.OldDays(database, objects, run).archive(), { failFast: true, timeout: 100_000 });
  await database.close();
  const dump = ['--inserts', '--no-owner', `--file=${join(folder, 'postgres.sql')}`, empty.postgres];
  const server = await realpath(join((await provideProgram('postgres')).path, 'postgres'));
  await promisify(execFile)(join(dirname(server), 'pg_dump'), dump);
  for (const name of await objects.list('')) {
    await mkdir(dirname(join(folder, 's3', name)), { recursive: true });
    await writeFile(join(folder, 's3', name), await objects.get(name));
  }
}
