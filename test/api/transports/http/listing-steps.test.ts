/** What the pages of a listing cost if there are many terms. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { readQuery } from '../../../../src/protocol/binary/queries.ts';
import { SLOTS, startRig } from '../../rig/rig.ts';

const LIMIT = 20;

it.each([
  { locks: 0, queriesMax: SLOTS },
  { locks: 30, queriesMax: SLOTS },
  { locks: 150, queriesMax: SLOTS / 2 },
  { locks: 1_000, queriesMax: LIMITS.listTermsMin },
])(
  'fills each page of $locks locks from at most $queriesMax terms on average',
  async ({ locks, queriesMax }) => {
    // Each slot is in a shard, and so in a term, of its own.
    const slots = Array.from({ length: SLOTS }, (_, slot) => slot);
    const rig = await startRig({ layout: slots.map((slot) => Uint16Array.of(slot)) });
    onTestFinished(() => rig.stop());
    vi.spyOn(rig.routing, 'shares').mockImplementation((from) =>
      slots
        .slice(from)
        .map((first) => ({ shard: first, worker: 0, term: undefined, here: true, slots: 1, first })),
    );
    const names = Array.from({ length: locks }, (_, i) => `lock-${i}`);
    const body = JSON.stringify({ ops: names.map((name) => ({ op: 'acquire', name, ttlMs: 600_000 })) });
    const headers = { 'content-type': 'application/json' };
    if (locks > 0) await fetch(`${rig.url}/v1/batch`, { method: 'POST', headers, body });

    const listed: string[] = [];
    let [pages, queries, allowed] = [0, 0, 0];
    rig.worker.onOp = (op) => {
      const query = op.kind === Kind.list ? readQuery(op) : undefined;
      if (query?.type === 'list') [queries, allowed] = [queries + 1, allowed + query.limit];
    };
    for (let cursor: string | undefined = ''; cursor !== undefined; pages++) {
      const response = await fetch(`${rig.url}/v1/locks?limit=${LIMIT}${cursor}`);
      const page = (await response.json()) as { locks: { name: string }[]; nextCursor?: string };
      expect(page.locks.length).toBe(Math.min(LIMIT, locks - listed.length));
      listed.push(...page.locks.map(({ name }) => name));
      cursor = page.nextCursor && `&cursor=${page.nextCursor}`;
    }
    expect(queries / pages).toBeLessThanOrEqual(queriesMax);
    expect(allowed / pages).toBeLessThanOrEqual((LIMIT * SLOTS) / 3);
    expect(listed.sort()).toEqual(names.sort());
    expect(rig.front.connections.open).toBe(0);
  },
);
