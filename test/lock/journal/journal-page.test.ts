import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CHUNK_BYTES_MIN, encodeCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { describeCheckpoint, describeEntry } from '../../../src/lock/journal/dump.ts';
import { EffectWriter } from '../../../src/lock/journal/effects.ts';
import { EndReason } from '../../../src/lock/table/row-kinds.ts';
import { decodePosition, encodePosition } from '../../../src/storage/slots/positions.ts';
import {
  decodeHalted,
  decodeMovedRecord,
  decodeSlotRecord,
  decodeTermRecord,
  encodeRecord,
  encodeTermRecord,
  type SlotRecord,
} from '../../../src/storage/slots/records.ts';
import { classOf, keptMsMax } from '../../../src/storage/slots/longest-ttl.ts';
import {
  type CheckpointRecord,
  fingerprint,
  type JournalEffect,
  type JournalRow,
  type JournalStub,
  readCheckpoint,
  readJournalEntry,
} from './documented-reader.ts';
import { claimed } from './effect-rig.ts';
import { FirstVersionWriter } from './first-version-writer.ts';
import { history, richHistory, runStep } from '../reference/histories.ts';
import { SLOT, SlotRig } from '../slot-rig.ts';
import { rowsOf } from '../slot-state.ts';

const REASONS = {
  ended: ['', 'released', 'expired', 'forced', 'session_ended'],
  withdrawn: ['', 'released', 'cancelled', 'wait_timeout', 'lost'],
  closed: ['', 'released', 'expired'],
};
const page = readFileSync(new URL('../../../docs/internals/journal.md', import.meta.url), 'utf8');
const vectors = readFileSync(new URL('vectors.txt', import.meta.url), 'utf8');

/**
 * Reads the bytes of the examples: groups of hex digits at the start of a line, up
 * to two spaces and a word.
 */
function examples(version = '01'): Buffer[] {
  const blocks = (page + vectors)
    .split('```')
    .filter((block, i) => i % 2 === 1 && block.startsWith(`\n${version}`));
  return blocks.map((block) => {
    const lines = block
      .trim()
      .split('\n')
      .map((line) => /^ *((?:[0-9a-f]{2})+(?: {1,2}(?:[0-9a-f]{2})+)*)(?= {3}|$)/.exec(line)![1]);
    return Buffer.from(lines.join('').replaceAll(' ', ''), 'hex');
  });
}

const hex = (hash: number): string => hash.toString(16).padStart(8, '0');

/** The effect in the form that dump.ts gives. */
function inWords(effect: JournalEffect): unknown {
  const { slot, number, kind } = effect;
  const where = { slot, number, effect: kind };
  const meant = { ...where, fencingToken: effect.of, hash: hex(effect.hash) };
  switch (kind) {
    case 'granted':
      return { ...meant, ...claimInWords(effect) };
    case 'queued':
      return { ...where, ...claimInWords(effect) };
    case 'opened':
      return { ...where, ...stubInWords(effect) };
    case 'renewed':
      return { ...meant, ttlMs: effect.ttlMs, ...(effect.metadata && { metadata: effect.metadata }) };
    case 'cleared': {
      const { onlyOne, reason, principal } = effect;
      return { ...meant, all: !onlyOne, ...(reason && { reason }), ...(principal && { principal }) };
    }
    case 'joined':
      return { ...meant, ...joinedInWords(effect) };
    case 'ended':
    case 'withdrawn':
    case 'closed':
      return { ...meant, reason: REASONS[kind][effect.reason] };
    default:
      return meant;
  }
}

function claimInWords(claim: JournalRow): object {
  const { hash, ttlMs, token, owner, metadata, principal, limit, lockDelayMs, keyed } = claim;
  const [name, namespace] = claim.name.split('\0').reverse();
  const mode = ['', 'shared', 'semaphore'][claim.mode];
  return {
    name,
    ...(namespace && { namespace }),
    hash: hex(hash),
    ttlMs,
    tokenFingerprint: fingerprint(hash, Buffer.from(token, 'hex')),
    ...(mode && { mode }),
    ...(limit && { limit }),
    ...(claim.permits > 1 && { permits: claim.permits }),
    ...(owner && { owner }),
    ...(principal && { principal }),
    ...(lockDelayMs && { lockDelayMs }),
    ...(keyed && { keyed }),
    ...(claim.stub && { session: claim.stub }),
    ...(claim.batch && { batch: claim.batch }),
    ...(metadata && { metadata }),
  };
}

function stubInWords({ name, hash, ttlMs, owner, principal }: JournalStub): object {
  const key = Buffer.from(name, 'latin1');
  const markAt = key[0] < 4 ? 0 : key.indexOf(0) + 1;
  const namespace = key.subarray(0, Math.max(0, markAt - 1)).toString();
  return {
    ...(namespace && { namespace }),
    of: ['', 'session', 'session stub', 'batch'][key[markAt]],
    idFingerprint: fingerprint(0, key.subarray(markAt + 1)),
    hash: hex(hash),
    ttlMs,
    ...(owner && { owner }),
    ...(principal && { principal }),
  };
}

function joinedInWords({ to, active }: { to: number; active: boolean }): object {
  return { sessionSlot: to, state: active ? 'active' : 'pending' };
}

/** The record in the form that dump.ts gives. */
function recordInWords(record: CheckpointRecord): object {
  const { kind } = record;
  switch (kind) {
    case 'claim':
    case 'delay':
      return { record: kind, fencingToken: record.number, ...claimInWords(record) };
    case 'waiter':
      return { record: kind, number: record.number, ...claimInWords(record) };
    case 'stub':
      return { record: kind, number: record.number, ...stubInWords(record) };
    case 'left':
      return { record: kind, leftMs: record.leftMs };
    case 'joined':
      return { record: kind, ...joinedInWords(record) };
    case 'ended':
    case 'keyed':
      return { record: kind, ageMs: record.ageMs, tokenFingerprint: record.fingerprint };
    case 'expired':
      return { record: kind, sessionFingerprint: record.value };
    case 'forced':
      return { record: kind, fencingToken: record.value };
    default:
      return { record: kind };
  }
}

describe('docs/internals/journal.md', () => {
  it('has examples that match their descriptions', () => {
    const [entry, checkpoint, another, handOver, handOverOfMore] = examples();
    expect(describeEntry(entry)).toMatchObject([
      { effect: 'granted', slot: 18, number: 300, name: 'order-1', owner: 'me', ttlMs: 30_000 },
      { effect: 'renewed', slot: 18, number: 301, fencingToken: 300, ttlMs: 60_000 },
      { effect: 'ended', slot: 18, number: 302, fencingToken: 300, reason: 'released' },
    ]);
    expect(describeCheckpoint([checkpoint])).toMatchObject([
      { record: 'state', slot: 7, counter: 3 },
      { record: 'claim', fencingToken: 1, name: 'a', ttlMs: 30_000, hash: 'f0000061' },
      { record: 'ended', ageMs: 0 },
    ]);
    expect(describeCheckpoint([handOver])).toMatchObject([
      { record: 'state', slot: 7, counter: 1 },
      { record: 'claim', fencingToken: 1, name: 'a', ttlMs: 30_000 },
      { record: 'left', leftMs: 10_025 },
    ]);
    expect(describeEntry(another)).toMatchObject([
      { effect: 'granted', number: 1, name: 'a', mode: 'shared', principal: 'ci' },
      { effect: 'queued', number: 2, name: 'a', principal: 'ci' },
      { effect: 'cleared', number: 3, fencingToken: 1, all: true, reason: 'stuck', principal: 'ops' },
      { effect: 'promoted', number: 4, fencingToken: 2 },
      { effect: 'opened', number: 5, of: 'session stub', ttlMs: 10_000, hash: '00000005' },
      { effect: 'granted', number: 6, name: 'b', mode: 'semaphore', limit: 3, session: 5 },
      { effect: 'queued', number: 7, name: 'a' },
      { effect: 'closed', number: 8, fencingToken: 5, reason: 'released' },
    ]);
    expect(describeCheckpoint([handOverOfMore])).toMatchObject([
      { record: 'state', slot: 7, counter: 7 },
      { record: 'stub', number: 5, of: 'session stub' },
      { record: 'left', leftMs: 10_015 },
      { record: 'claim', fencingToken: 6, name: 'b', session: 5 },
      { record: 'claim', fencingToken: 4, name: 'a' },
      { record: 'left', leftMs: 30_025 },
      { record: 'waiter', number: 7, name: 'a' },
      { record: 'ended', ageMs: 0 },
    ]);
    const [, high, low] = /→ high ([0-9a-f]{8}), low ([0-9a-f]{8})/.exec(page)!;
    expect(fingerprint(0x12345678, Buffer.from('0123456789abcdef'))).toBe(high + low);
  });

  it('has examples that match what Holdfast writes', () => {
    const rig = new SlotRig(undefined, undefined, undefined, FirstVersionWriter);
    const [a, b] = [
      { kind: 'acquire', name: 'a', ttlMs: 30_000 } as const,
      { kind: 'acquire', name: 'b' } as const,
    ];
    const waits = { waitMs: 60_000, attempt: 1 };
    const session = 'uuid:0123456789abcdef';
    rig.run({ ...a, token: 'uuid:ABCDEFGHIJKLMNOP', mode: 'shared', principal: 'ci' });
    rig.run({ ...a, token: 'uuid:QRSTUVWXYZabcdef', principal: 'ci', ...waits });
    rig.run({ kind: 'force', name: 'a', metadata: 'stuck', principal: 'ops' });
    const place = { mode: 'semaphore', limit: 3, session, flags: ['newStub'] } as const;
    rig.run({ ...b, token: 'uuid:ghijklmnopqrstuv', ttlMs: 10_000, ...place });
    rig.run({ ...a, token: 'uuid:wxyzABCDEFGHIJKL', ...waits });
    const handOver = encodeCheckpoint(rig.slot, 9_000, rig.now);
    rig.run({ kind: 'stubEnd', name: '', session });
    rig.seal();
    const [, , another, , handOverOfMore] = examples();
    expect(Buffer.from(rig.entries[0]).toString('hex')).toBe(another.toString('hex'));
    expect(handOver.map((chunk) => Buffer.from(chunk).toString('hex'))).toEqual([
      handOverOfMore.toString('hex'),
    ]);
  });

  it('has an example of a compact entry that matches what Holdfast writes', () => {
    const writer = new EffectWriter(10_000, 0);
    const labels = { ttlMs: 30_000, owner: 'me' };
    const a = claimed({ name: 'a', token: 'uuid:ABCDEFGHIJKLMNOP', ...labels }, 18e14, 18, 0x1234_5678);
    const b = claimed({ name: 'b', token: 'uuid:QRSTUVWXYZabcdef', ...labels }, 18e14 + 5, 19, 0x1334_5678);
    for (const { slot, row } of [a, b]) writer.granted(slot, row);
    a.slot.counter++;
    writer.ended(a.slot, a.row, EndReason.released);
    const [example] = examples('02');
    expect(Buffer.from(writer.bytes.subarray(0, writer.at)).toString('hex')).toBe(example.toString('hex'));
    expect(readJournalEntry(example)).toMatchObject([
      { kind: 'granted', number: 18e14, name: 'a', ...labels },
      { kind: 'granted', number: 18e14 + 5, name: 'b', ...labels },
      { kind: 'ended', number: 18e14 + 1, of: 18e14 },
    ]);
  });

  it('is enough to read every entry and checkpoint', async () => {
    const histories = fc.oneof(history, richHistory(false), richHistory(false));
    const writers = fc.constantFrom(EffectWriter, FirstVersionWriter);
    await fc.assert(
      fc.property(histories, fc.boolean(), writers, (steps, handedOver, Writer) => {
        const rig = new SlotRig(undefined, undefined, undefined, Writer);
        for (const step of steps) runStep(rig, step);
        rig.seal();
        for (const entry of rig.entries) {
          expect(describeEntry(entry)).toEqual(readJournalEntry(entry).map(inWords));
        }
        const chunks = encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN, handedOver ? rig.now : undefined);
        const read = readCheckpoint(chunks.map((chunk) => Buffer.from(chunk)));
        expect(read).toMatchObject({ slot: SLOT, counter: rig.slot.counter });
        expect(describeCheckpoint(chunks).slice(1)).toEqual(read.records.map(recordInWords));
        const locks = read.records.flatMap((record) => ('token' in record ? [record.number] : []));
        const wanted = rowsOf(rig.slot).filter(({ kind }) => ['claim', 'waiter', 'delay'].includes(kind));
        expect(locks.sort((a, b) => a - b)).toEqual(wanted.map(({ fencingToken }) => fencingToken));
      }),
      { numRuns: 200 },
    );
  });

  it('shows every field of the records as it is written', () => {
    const [term, halted, position, note, slot, moved] = [...page.matchAll(/```json\n(.*?)```/gs)].map(
      ([, json]) => {
        return Buffer.from(JSON.stringify(JSON.parse(json)));
      },
    );
    expect(encodeTermRecord(decodeTermRecord(term))).toEqual(term);
    expect(decodeTermRecord(term)).toMatchObject({ state: 'serving', seq: 42 });
    const { reason } = decodeHalted(halted);
    expect(reason).toContain('went back');
    expect(halted).toEqual(encodeRecord({ reason }));
    expect(encodePosition(decodePosition(position))).toEqual(position);
    expect(decodePosition(position)).toEqual({ id: '5b1c…', restores: 0, revision: 4711 });
    expect(JSON.parse(note.toString())).toEqual({
      askedMs: classOf(3_600_000),
      notedMs: classOf(3_600_000),
      keptMs: keptMsMax(),
    });
    const full: SlotRecord = {
      epoch: 1,
      owner: '00000000000000aa',
      next: null,
      checkpoint: { term: '00000000000000aa', seq: 41, chunks: 1, bytes: 312 },
      segments: [{ term: '00000000000000aa', from: 42, to: null }],
    };
    expect(slot).toEqual(encodeRecord(full));
    expect(decodeSlotRecord(slot)).toEqual(full);
    const checkpoint = { ...full.checkpoint!, seq: 57 };
    const gone = {
      epoch: 2,
      shard: 's2',
      term: '00000000000000bb',
      checkpoint,
      pending: true,
    } as const;
    expect(moved).toEqual(encodeRecord(gone));
    expect(decodeMovedRecord(moved)).toEqual(gone);
  });
});
