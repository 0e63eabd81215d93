/** Lock traffic and checks that the tests of backups and defragmentation share. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type HoldfastServer, pause } from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';

export interface Result {
  readonly status: number;
  readonly fencingToken?: number;
}

/** All that a restore warns of when no run has read the replaced data. */
export const WITHOUT_EVIDENCE: unknown = expect.stringMatching(
  /^warning: .* has no record of the data that is replaced .*\nwarning: API keys that were revoked .*\n$/,
);

/** Acquires enough locks to reach every shard. */
export async function acquireAll(
  { url }: HoldfastServer,
  prefix: string,
  ttlMs = 600_000,
): Promise<Result[]> {
  const ops = Array.from({ length: 32 }, (_, i) => ({ op: 'acquire', name: `${prefix}-${i}`, ttlMs }));
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${url}/v1/batch`, { method: 'POST', headers, body: JSON.stringify({ ops }) });
  const { results } = (await response.json()) as { results?: Result[] };
  return results ?? [{ status: response.status }];
}

export function statusesOf(results: readonly Result[]): number[] {
  return [...new Set(results.map(({ status }) => status))];
}

/** Acquires new locks while `work` runs. Returns its result, and the prefixes of the batches that were granted. */
export async function underLoad<Value>(
  server: HoldfastServer,
  name: string,
  work: () => Promise<Value>,
): Promise<[Value, string[]]> {
  const granted: string[] = [];
  const done = new AbortController();
  const load = async (): Promise<void> => {
    for (let i = 0; !done.signal.aborted; i++) {
      const results = await acquireAll(server, `${name}-${i}`);
      if (results.every(({ status }) => status === 201)) granted.push(`${name}-${i}`);
      await pause(10);
    }
  };
  const [value] = await Promise.all([work().finally(() => done.abort()), load()]);
  return [value, granted];
}

/** Does what `sha256sum -c SHA256SUMS` does, and returns the names of the files. */
export function verifiedFiles(backup: string): string[] {
  const lines = readFileSync(join(backup, 'SHA256SUMS'), 'utf8').trimEnd().split('\n');
  return lines.map((line) => {
    const [sum, file] = line.split('  ');
    expect(
      createHash('sha256')
        .update(readFileSync(join(backup, file)))
        .digest('hex'),
    ).toBe(sum);
    return file;
  });
}

/** Checks that the locks "kept" are held, and that the locks "lost" get higher tokens than in `lost`. */
export async function expectRestored(
  server: HoldfastServer,
  lost: readonly Result[],
  prefix = '',
): Promise<Result[]> {
  await until(async () => expect(await statusesOf(await acquireAll(server, `${prefix}kept`))).toEqual([409]));
  await server.serving();
  const again = await acquireAll(server, `${prefix}lost`);
  expect(again).toHaveLength(lost.length);
  for (const [i, { fencingToken }] of again.entries())
    expect(fencingToken).toBeGreaterThan(lost[i].fencingToken!);
  return again;
}
