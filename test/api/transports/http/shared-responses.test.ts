/** Responses that console viewers share, and that other callers must not get. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { checkKeysFile, type KeyInput, makeKey } from '../../../../src/platform/config/access/keys.ts';
import { Authenticator } from '../../../../src/api/identity/auth.ts';
import { expectQuiet } from '../../rig/calls.ts';
import { type Rig, startRig } from '../../rig/rig.ts';
import { until } from '../../../../harness/patience.ts';

const GRANTS = {
  admin: { principal: 'admin', rights: ['admin'] },
  other: { principal: 'other', rights: ['admin'] },
  team: { principal: 'team', prefixes: ['team/'], rights: ['admin'] },
  tenant: { principal: 'admin', namespace: 'tenant', rights: ['admin'] },
} as const satisfies Record<string, Omit<KeyInput, 'id' | 'hash'>>;
type Who = keyof typeof GRANTS;

const MADE = { admin: makeKey(), other: makeKey(), team: makeKey(), tenant: makeKey() };
const keys = Object.entries(MADE).map(([who, { id, hash }]) => ({
  ...structuredClone(GRANTS[who as Who]),
  id,
  hash,
}));

/** The number of worker queries for one listing: one per shard. */
const OPS = 2;

let rig: Rig;

beforeEach(async () => {
  rig = await startRig({ auth: new Authenticator(checkKeysFile({ keys }, 'keys.yaml')) });
});
afterEach(() => {
  expectQuiet(rig);
  rig.stop();
});

const headersOf = (who: Who, maxAge?: number): Record<string, string> => ({
  authorization: `Bearer ${MADE[who].key}`,
  ...(maxAge !== undefined && { 'cache-control': `max-age=${maxAge}` }),
});

async function take(who: Who, name: string): Promise<void> {
  const path = `${rig.url}/v1/locks/${encodeURIComponent(name)}`;
  expect((await fetch(path, { method: 'POST', headers: headersOf(who) })).status).toBe(201);
}

async function list(who: Who, maxAge?: number, signal?: AbortSignal): Promise<string[]> {
  const headers = headersOf(who, maxAge);
  const response = await fetch(`${rig.url}/v1/locks`, { headers, ...(signal && { signal }) });
  const { locks } = (await response.json()) as { locks: { name: string }[] };
  return locks.map(({ name }) => name).toSorted();
}

test('only callers that opt in get a shared response, and never more than they may see', async () => {
  await take('admin', 'team/a');
  await take('admin', 'b');
  await take('tenant', 'c');
  expect(await list('admin', 10)).toEqual(['b', 'team/a']);
  await take('admin', 'd');
  expect(await list('other', 10)).toEqual(['b', 'team/a']);
  expect(await list('team', 10)).toEqual(['team/a']);
  expect(await list('tenant', 10)).toEqual(['c']);
  for (const maxAge of [undefined, 0]) expect(await list('admin', maxAge)).toEqual(['b', 'd', 'team/a']);
});

test('concurrent identical requests cause one query', async () => {
  await take('admin', 'a');
  const before = rig.worker.ops;
  const lists = await Promise.all(Array.from({ length: 5 }, () => list('admin', 10)));
  expect(lists).toEqual(Array.from({ length: 5 }, () => ['a']));
  expect(rig.worker.ops).toBe(before + OPS);
});

test('if the first caller disconnects, the others still get their responses', async () => {
  await take('admin', 'a');
  rig.worker.silent = true;
  const leaving = new AbortController();
  const first = list('admin', 10, leaving.signal).catch(() => 'left');
  await until(() => expect(rig.front.connections.open).toBe(OPS));
  const others = [list('admin', 10), list('admin', 10)];
  await fetch(`${rig.url}/healthz`);
  leaving.abort();
  expect(await first).toBe('left');
  await until(() => expect(rig.front.connections.open).toBe(2 * OPS));
  rig.worker.speak();
  expect(await Promise.all(others)).toEqual([['a'], ['a']]);
});
