import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CopyingChain } from '../../harness/copying-chain.ts';
import type { Head } from '../../src/audit/heads.ts';
import { type AuditEvent, parseEvent } from '../../src/audit/event.ts';
import { verifySlot } from '../../src/audit/verify.ts';
import { heldLocks, holdersOf } from '../../src/lock/lock-view.ts';
import { richHistory } from '../lock/reference/histories.ts';
import { SLOT } from '../lock/op-words.ts';
import { eventOf, textOf } from '../../harness/servers/audit-events.ts';
import { Entries } from './entries.ts';

const IDENTITY = { cluster: 'c', secret: '00ff' };
const RUNS = Math.ceil(Number(process.env['HOLDFAST_MODEL_RUNS'] ?? 1_500) / 10);

function newChain(heads = new Map<number, Head>()): CopyingChain {
  return new CopyingChain(IDENTITY, heads);
}

describe('a chain of events', () => {
  it('is intact for any history, and yields the holders of the slot', async () => {
    await fc.assert(
      fc.property(richHistory(true), (history) => {
        const entries = new Entries();
        const chain = newChain();
        const texts = history.flatMap((step) => {
          const entry = entries.step(step);
          return entry === undefined ? [] : chain.add('s0', entry).map(textOf);
        });
        const { problems, holders } = verifySlot(texts, chain.takeChanged().get(SLOT)?.hash);
        expect(problems).toEqual([]);
        const { slot } = entries.rig;
        const held = [...heldLocks(slot)].flatMap((lock) => [...holdersOf(slot, lock)]);
        expect([...holders.keys()].sort()).toEqual(held.map((row) => slot.claims.fencingToken(row)).sort());
        for (const text of texts) expect(JSON.stringify(parseEvent(text))).toBe(text);
      }),
      { numRuns: RUNS },
    );
  });

  it.each([
    ['no gap if the jump of a counter continues it', 0, []],
    ['a gap if the jump follows an older copy', 1, ['no events of numbers 1003 to 2000']],
  ])('has %s', (_, lostGrants, problems) => {
    const [original, copy] = [new Entries(), new Entries()];
    const chain = newChain();
    const texts: string[] = [];
    const grant = (entries: Entries, name: string): Uint8Array =>
      entries.run({ kind: 'acquire', name, token: 't' });
    const add = (entry: Uint8Array): number => texts.push(...chain.add('s0', entry).map(textOf));
    for (const { rig } of [original, copy]) rig.slot.awaitFloor(() => 1_000);
    grant(copy, 'a');
    add(grant(original, 'a'));
    for (let i = 0; i < lostGrants; i++) add(grant(original, 'lost'));
    copy.rig.slot.awaitFloor(() => 2_000);
    add(grant(copy, 'b'));
    expect(parseEvent(texts.at(-1)!)).toMatchObject({ lock: 'b', fencingToken: 2_001 });
    expect(verifySlot(texts, chain.takeChanged().get(SLOT)?.hash).problems).toEqual(problems);
  });

  it('reveals removed, modified and reordered events, and a truncated end', () => {
    const entries = new Entries();
    const chain = newChain();
    const texts = ['uuid:1', 'uuid:2', 'uuid:3'].flatMap((token) =>
      [
        entries.run({ kind: 'acquire', name: 'a', token, owner: 'me' }),
        entries.run({ kind: 'release', name: 'a', token }),
      ].flatMap((entry) => chain.add('s0', entry).map(textOf)),
    );
    const lastHash = chain.takeChanged().get(SLOT)!.hash;
    expect(verifySlot(texts, lastHash).problems).toEqual([]);
    const [a, b, c, ...rest] = texts;
    expect(verifySlot([a, c, ...rest]).problems).toHaveLength(1);
    expect(verifySlot([a, b.replace('"me"', '"us"'), c, ...rest]).problems).toHaveLength(1);
    expect(verifySlot([a, c, b, ...rest]).problems.length).toBeGreaterThan(0);
    expect(verifySlot(texts.slice(0, -1), lastHash).problems).toHaveLength(1);
  });

  it('shows permits and downgrades', () => {
    const entries = new Entries();
    const chain = newChain();
    const weighted = { name: 's', token: 'uuid:1', mode: 'semaphore', limit: 5, permits: 3 } as const;
    const events = [
      { kind: 'acquire', ...weighted } as const,
      { kind: 'release', name: 's', token: 'uuid:1' } as const,
      { kind: 'acquire', name: 'a', token: 'uuid:2' } as const,
      { kind: 'downgrade', name: 'a', token: 'uuid:2' } as const,
    ].flatMap((op) => chain.add('s0', entries.run(op)).map(eventOf));
    expect(
      events.map(({ event, fencingToken, mode, permits }) => [event, fencingToken, mode, permits]),
    ).toEqual([
      ['granted', 1, 'semaphore', 3],
      ['released', 1, 'semaphore', 3],
      ['granted', 3, undefined, undefined],
      ['downgraded', 3, 'shared', undefined],
    ]);
  });

  it('includes renewals that change nothing only if configured', () => {
    for (const hasAllRenewals of [false, true]) {
      const entries = new Entries(hasAllRenewals);
      const claim = { name: 'a', token: 'uuid:1', ttlMs: 9_000 };
      entries.run({ kind: 'acquire', ...claim });
      const entry = entries.step({ do: 'op', op: { kind: 'renew', ...claim } });
      const events = entry === undefined ? [] : newChain().add('s0', entry).map(eventOf);
      expect(events.filter((one) => one.event === 'renewed')).toMatchObject(
        hasAllRenewals ? [{ lock: 'a', fencingToken: 1, number: 2, ttlMs: 9_000 }] : [],
      );
    }
  });

  it('ignores an entry that it has already seen', () => {
    const entries = new Entries();
    const first = entries.run({ kind: 'acquire', name: 'a', token: 'uuid:1' });
    const chain = newChain();
    expect(chain.add('s0', first)).toHaveLength(1);
    expect(chain.add('s0', first)).toEqual([]);
  });

  it('reports missing records, and records from before the trail began', () => {
    const entries = new Entries();
    const make = (n: number): Uint8Array =>
      entries.run({ kind: 'acquire', name: `${n}`, token: `uuid:${n}` });
    const [, , third, , , sixth] = [1, 2, 3, 4, 5, 6].map(make);
    const chain = newChain();
    const [before, granted] = chain.add('s0', third).map(eventOf);
    expect(before).toMatchObject({ event: 'gap', from: 1, number: 2, why: 'before' });
    expect(granted).toMatchObject({ event: 'granted', number: 3, lock: '3' });
    expect(chain.earlySlots(sixth)).toEqual([granted.slot]);
    const [missing] = chain.add('s0', sixth).map(eventOf);
    expect(missing).toMatchObject({ event: 'gap', from: 4, number: 5, why: 'missing' });
  });

  it('continues in another shard with a moved event', () => {
    const entries = new Entries();
    const chain = newChain();
    const events = [
      ...chain.add('s0', entries.run({ kind: 'acquire', name: 'a', token: 'uuid:1' })),
      ...chain.add('s1', entries.run({ kind: 'release', name: 'a', token: 'uuid:1' })),
    ];
    expect(events.map(eventOf).map((one) => [one.event, one.number, one.place, one.shard])).toEqual([
      ['granted', 1, 0, undefined],
      ['moved', 1, 1, 's1'],
      ['released', 2, 0, undefined],
    ]);
    expect(verifySlot(events.map(textOf)).problems).toEqual([]);
  });

  it.each(['uuid:secret', 'uuid:secret-15-bytes'])('finds no namespace in the zeros of the id %s', (id) => {
    const entries = new Entries();
    const chain = newChain();
    const read = (entry: Uint8Array): AuditEvent => eventOf(chain.add('s0', entry)[0]);
    const opened = read(entries.run({ kind: 'sessionOpen', name: '', session: id }));
    const granted = read(
      entries.run({ kind: 'acquire', name: 'a', token: 'uuid:1', session: id, flags: ['newStub'] }),
    );
    expect(opened.namespace).toBeUndefined();
    expect(opened.session).toBe(granted.session);
  });

  it('hashes session ids and formats IP addresses', () => {
    const entries = new Entries();
    const chain = newChain();
    const id = 'a session of 22 letters';
    const read = (entry: Uint8Array): AuditEvent => eventOf(chain.add('s0', entry)[0]);
    const opened = read(entries.run({ kind: 'sessionOpen', name: 'team\0', session: id }));
    const address = '00000000000000000000ffff7f000001';
    const of = { address, name: 'team\0a', session: id, flags: ['newStub'] } as const;
    const granted = read(entries.run({ kind: 'acquire', token: 'uuid:1', ...of }));
    expect(opened).toMatchObject({ event: 'session_opened', namespace: 'team' });
    expect(granted).toMatchObject({ namespace: 'team', lock: 'a', address: '127.0.0.1' });
    expect(granted.session).toMatch(/^[0-9a-f]{16}$/);
    expect(granted.session).toBe(opened.session);
    expect(JSON.stringify([granted, opened])).not.toContain('a session');
    const from = {
      kind: 'acquire',
      name: 'b',
      token: 'uuid:2',
      address: '20010db8000000000000000000000001',
    } as const;
    expect(read(entries.run(from)).address).toBe('2001:db8::1');
  });
});
