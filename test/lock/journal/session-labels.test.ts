/** A session's owner and principal survive a reload, and damaged ones never show the session id. */
import { describe, expect, it } from 'vitest';
import { CHUNK_BYTES_MIN, encodeCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { describeCheckpoint, describeEntry } from '../../../src/lock/journal/dump.ts';
import { EffectList } from '../../../src/lock/journal/effect-list.ts';
import { readEffects } from '../../../src/lock/journal/effects.ts';
import { readTrail, TrailKind } from '../../../src/lock/journal/trail.ts';
import { TrailWriter } from '../../../src/lock/journal/trail-writer.ts';
import { type OpWords, SlotRig } from '../slot-rig.ts';
import { durableState, rowsOf } from '../slot-state.ts';

const ID = 'secret-secret-secret-secret';
const on = (kind: OpWords['kind'], principal = 'billing'): OpWords => ({
  kind,
  name: 'tenant\0',
  session: ID,
  principal,
});

/** As the parsers do, the op repeats the id as its token. */
function open(owner: string, principal: string, trail?: TrailWriter): SlotRig {
  const rig = new SlotRig(1_000, undefined, trail);
  rig.run({ ...on('sessionOpen', principal), token: ID, owner });
  return rig;
}

/** Overwrites the labels at the end of `bytes` as earlier versions did. */
function damage(bytes: Uint8Array, labels: string): void {
  bytes.set(Buffer.from(ID + labels).subarray(0, labels.length), bytes.length - labels.length);
}

function openDamaged(owner: string, principal: string, trail?: TrailWriter): SlotRig {
  const rig = open(owner, principal, trail);
  rig.seal();
  const [entry] = rig.entries;
  damage(entry, owner + principal);
  // A takeover first copies each slot's effects out of the entries.
  const list = new EffectList();
  readEffects(entry, 0, entry.length, (effect) => list.add(effect));
  rig.entries.splice(0, 1, ...list.entries());
  rig.takeOver();
  return rig;
}

/** The owner and principal of each session whose end the entry records. */
function endedLabels(entry: Uint8Array): string[] {
  const labels: string[] = [];
  readTrail(entry, ({ kind, bytes, keyAt, keyLength, ownerLength, principalLength }) => {
    const at = keyAt + keyLength;
    if (kind === TrailKind.sessionEnded)
      labels.push(Buffer.from(bytes).toString('utf8', at, at + ownerLength + principalLength));
  });
  return labels;
}

describe.each([
  ['worker-7', 'billing'],
  ['', 'billing'],
  ['worker-7', ''],
  ['s', ''],
  ['', 'secret'],
  ['sec', 'ret'],
  [`${ID} and more`, 'billing'],
])('a session with the owner "%s" and the principal "%s"', (owner, principal) => {
  it('is the same after a replay and after a handover', () => {
    const rig = open(owner, principal);
    rig.run({ kind: 'acquire', name: 'a', token: 'uuid:a' });
    rig.run({ kind: 'renew', name: 'a', token: 'uuid:a', metadata: '{"later":1}' });
    const held = durableState(rig.slot);
    rig.takeOver();
    expect(durableState(rig.slot)).toEqual(held);
    rig.handOver();
    expect(durableState(rig.slot)).toEqual(held);
    expect(rowsOf(rig.slot)[0]).toMatchObject({ owner, principal });
  });

  it('has both in the audit record of its end', () => {
    const trail = new TrailWriter();
    open(owner, principal, trail).run(on('sessionEnd', principal));
    expect(endedLabels(trail.take(0, 0)!)).toEqual([owner + principal]);
  });

  it('stays usable and shows no part of its id if an earlier version stored it', () => {
    const trail = new TrailWriter();
    const rig = openDamaged(owner, principal, trail);
    rig.handOver();
    const [opened] = describeEntry(rig.entries[0]);
    const [, stub] = describeCheckpoint(encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN));
    for (const shown of [opened, stub]) {
      expect(shown).toMatchObject({ of: 'session' });
      expect(shown).not.toHaveProperty('owner');
      expect(shown).not.toHaveProperty('principal');
    }
    expect(rowsOf(rig.slot)).toMatchObject([{ owner: '' }]);
    expect(rig.run(on('sessionRenew', `${principal}x`)).code).toBe(principal === '' ? '' : 'session_ended');
    expect(rig.run(on('sessionRenew', principal)).status).toBe(200);
    expect(rig.run(on('sessionEnd', principal)).status).toBe(200);
    expect(endedLabels(trail.take(0, 0)!)).toEqual(['']);
  });
});

it('drops damaged labels from an audit record of an earlier version', () => {
  const trail = new TrailWriter();
  open('worker-7', 'billing', trail).run(on('sessionEnd'));
  const entry = trail.take(0, 0)!;
  damage(entry, 'worker-7billing');
  expect(endedLabels(entry)).toEqual(['']);
});

it("lets no other principal extend or release a session's locks", () => {
  const rig = new SlotRig();
  rig.run({ ...on('acquire'), name: 'tenant\0a', token: 'uuid:a', flags: ['newStub'] });
  expect(rig.run(on('stubRenew', 'mallory')).code).toBe('session_ended');
  expect(rig.run(on('stubEnd', 'mallory')).changed).toBe(false);
  expect(rig.run(on('stubEnd')).released).toBe(1);
});
