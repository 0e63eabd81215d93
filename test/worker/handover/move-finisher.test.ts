/** Which worker creates a slot's record in its new shard, after the slot has left the old one. */
import { expect, it } from 'vitest';
import { MoveFinisher } from '../../../src/worker/handover/move-finisher.ts';
import { SlotView } from '../../../src/worker/ownership/slot-view.ts';
import type { Term } from '../../../src/worker/ownership/term.ts';
import { slotKey, termKey } from '../../../src/storage/slots/records.ts';
import { Domain } from '../../sim/world/scheduler.ts';
import { WorkerRig } from '../rig.ts';
import type { WorkerHost } from '../../../src/worker/worker-host.ts';

const ME = 'a'.repeat(16);
const OTHER = 'b'.repeat(16);
const SLOT = 7;

it.each([
  [
    'is left to the commit of a worker that has the state in memory',
    { term: ME, keeps: true, lives: true },
    false,
  ],
  ['is finished by its worker if that has lost the state', { term: ME, keeps: false, lives: true }, true],
  ['is left to another term that lives', { term: OTHER, keeps: false, lives: true }, false],
  ['is finished for a term that is over', { term: OTHER, keeps: false, lives: false }, true],
])('a pending move %s', async (_, { term, keeps, lives }, isCreated) => {
  const domain = new Domain('me');
  const from = (await WorkerRig.begin()).connect('me', domain);
  const view = new SlotView(from.connection, from.clock.for(domain), { ownersChanged() {}, keyWritten() {} });
  view.movesWritten([[SLOT, { epoch: 2, shard: 'new', term, checkpoint: null, pending: true }]], 1);
  const to = await WorkerRig.begin();
  const terms = lives ? [{ put: termKey(term), value: new Uint8Array(1) }] : [];
  to.store.txn({ compares: [], changes: [{ delete: slotKey(SLOT) }, ...terms] }, 'test');
  const target = { store: to.connect('me', domain).connection, currentTerm: { id: ME } as Term };

  const finisher = new MoveFinisher(from.connection, view, {
    shardNamed: () => target,
    slots: { keeps: () => keeps },
  } as unknown as WorkerHost);
  await Promise.all([finisher.finish(false), to.run(100)]);
  expect(to.store.get(slotKey(SLOT)) !== undefined).toBe(isCreated);
});
