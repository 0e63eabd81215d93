/** Restores a day from S3 to PostgreSQL, so that it can be queried again. */
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { LIMITS } from '../../../platform/limits.ts';
import type { Database } from '../postgres/database.ts';
import { tableOf } from '../postgres/days.ts';
import { hashOf, type Manifest, manifestsOf, parseManifest } from './old-days.ts';
import { InGlacier, type Objects } from './objects.ts';
import { readArchived } from '../postgres/rows.ts';
import { SCHEMA } from '../postgres/schema.ts';

const decompress = promisify(gunzip);

/**
 * Returns the number of the day's events in PostgreSQL afterwards.
 *
 * @throws InGlacier after requesting the parts from Glacier; try again later
 */
export async function restoreDay(database: Database, objects: Objects, day: string): Promise<number> {
  const names = await objects.list(manifestsOf(day));
  const manifests = await Promise.all(
    names.map(async (name) => parseManifest(Buffer.from(await objects.get(name)).toString())),
  );
  // A day that received an event during its export was exported again, so manifests can overlap.
  const byName = new Map(manifests.flatMap(({ parts }) => parts.map((part) => [part.name, part] as const)));
  const parts = [...byName.values()];
  if (parts.length === 0) return 0;
  await database.prepare();
  // Mark the day as restored first, so that no sink drops it meanwhile.
  await database.transaction((client) =>
    client.query(
      `INSERT INTO ${SCHEMA}.restored VALUES ($1, now() + interval '${LIMITS.archiveDays} days')
       ON CONFLICT (day) DO UPDATE SET until = excluded.until`,
      [day],
    ),
  );
  try {
    for (const part of parts) await restorePart(database, objects, part);
  } catch (error) {
    if (error instanceof InGlacier) for (const { name } of parts) await objects.request(name);
    throw error;
  }
  return database.transaction(async (client) => {
    await client.query(`DELETE FROM ${SCHEMA}.removed WHERE day = $1`, [day]);
    const { rows } = await client.query<{ count: string }>(`SELECT count(*) FROM ${SCHEMA}.${tableOf(day)}`);
    return Number(rows[0].count);
  }, LIMITS.postgresWholeDayMs);
}

async function restorePart(
  database: Database,
  objects: Objects,
  { name, events, sha256 }: Manifest['parts'][number],
): Promise<void> {
  const body = await objects.get(name);
  if (hashOf(body) !== sha256) throw new Error(`${name} has changed since it was written`);
  const texts = (await decompress(body)).toString().trimEnd().split('\n');
  if (texts.length !== events) throw new Error(`${name} has ${texts.length} events instead of ${events}`);
  for (let from = 0; from < texts.length; from += LIMITS.sinkEventsMax) {
    const some = texts.slice(from, from + LIMITS.sinkEventsMax);
    await database.insert(some.map(readArchived).filter((one) => one !== undefined));
  }
}
