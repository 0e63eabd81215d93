/** Term records of made-up clusters, for the tests and counts of placement. */
import { READABLE_FORMATS } from '../../../src/storage/slots/formats.ts';
import { TargetOwners } from '../../../src/storage/slots/placement/placement.ts';
import type { TermRecord } from '../../../src/storage/slots/records.ts';
import type { Candidate } from '../../../src/storage/slots/rendezvous.ts';
import { newTermId } from '../../../src/storage/slots/placement/successors.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Random } from '../../../harness/random.ts';

export type LivingTerm = readonly [id: string, record: TermRecord];

/** Returns the terms of a new process at a random address. */
export function newProcess(random: Random, workers: number, fields: Partial<TermRecord> = {}): LivingTerm[] {
  const shared = {
    process: random.hex(16),
    address: `host-${random.hex(4)}:7420`,
    version: 'test',
    formats: READABLE_FORMATS,
    born: 1,
    state: 'serving',
    seq: 0,
    ...fields,
  } as const;
  return Array.from({ length: workers }, (_, worker) => [
    newTermId(shared.address, worker, (bytes) => random.hex(bytes)),
    { ...shared, lane: worker },
  ]);
}

export function newProcesses(random: Random, processes: number, workers: number): LivingTerm[] {
  return Array.from({ length: processes }, () => newProcess(random, workers)).flat();
}

export function equalShards(count: number): Candidate[] {
  return Array.from({ length: count }, (_, i) => ({ name: `s${i}`, weight: 1 }));
}

/** Returns the record of each slot's target owner. */
export function ownersOf(terms: readonly LivingTerm[], shards: readonly Candidate[]): TermRecord[] {
  const living = new Map(terms);
  const owners = new TargetOwners(living, [...living.keys()], shards);
  return Array.from({ length: LIMITS.slots }, (_, slot) => living.get(owners.ownerOf(slot)!)!);
}

/** Returns the share of all slots that move between the existing workers when a process joins. */
export function movedByJoin(random: Random, processes: number, workers: number, shards: number): number {
  const terms = newProcesses(random, processes, workers);
  const before = ownersOf(terms, equalShards(shards));
  const after = ownersOf([...terms, ...newProcess(random, workers, { process: 'new' })], equalShards(shards));
  return (
    after.filter((owner, slot) => owner !== before[slot] && owner.process !== 'new').length / after.length
  );
}
