/**
 * The running processes of both roles. Each keeps a leased key in every shard that it uses: an owner its terms, and
 * a gateway its record.
 *
 * A process that is paused or cut off is missing, and one that has just died is still listed. So this list may guard
 * an operator's action, but no lock's safety may depend on it.
 */
import { Buffer } from 'node:buffer';
import { eachEntry, type ShardStore } from '../../store.ts';
import { READABLE_FORMATS } from '../formats.ts';
import { decodeTermRecord, TERM_PREFIX, type TermRecord } from '../records.ts';

/** Followed by the id of the process. No watch covers these keys, so a gateway's start wakes nobody. */
export const GATEWAY_PREFIX = 'holdfast/gateway/';

export interface ProcessName extends Pick<
  TermRecord,
  'address' | 'version' | 'commit' | 'region' | 'allowsRollback'
> {
  readonly id: string;
}

export interface RunningProcess
  extends ProcessName, Pick<TermRecord, 'formats' | 'tls' | 'failureTimeoutMs'> {
  readonly role: 'owner' | 'gateway';
  /** The version of the shards plan that a gateway follows. */
  readonly plan?: number;
  /** The revision at which it last wrote its key. */
  readonly modRevision: number;
}

export function encodeGateway(
  { id, address, version, commit, region, allowsRollback }: ProcessName,
  plan: number,
): Uint8Array {
  return Buffer.from(
    JSON.stringify({ id, address, version, commit, region, allowsRollback, formats: READABLE_FORMATS, plan }),
  );
}

/** Returns each process that uses the shard once, in the order of their addresses. @throws ShardError */
export async function readProcesses(store: ShardStore): Promise<RunningProcess[]> {
  const owners: RunningProcess[] = [];
  await eachEntry(store, TERM_PREFIX, {}, ({ value, modRevision }) => {
    const term = decodeTermRecord(value);
    owners.push({ ...term, id: term.process, role: 'owner', modRevision });
  });
  return mergeProcesses([owners.sort((a, b) => a.modRevision - b.modRevision), await readGateways(store)]);
}

/** For callers that already follow the shard's terms. @throws ShardError */
export async function readGateways(store: ShardStore): Promise<RunningProcess[]> {
  const gateways: RunningProcess[] = [];
  await eachEntry(store, GATEWAY_PREFIX, {}, ({ value, modRevision }) => {
    const record = JSON.parse(Buffer.from(value).toString()) as ProcessName;
    gateways.push({ ...record, role: 'gateway', modRevision });
  });
  return gateways;
}

/** Keeps the last entry of each process, and sorts them by address. */
export function mergeProcesses(lists: Iterable<readonly RunningProcess[]>): RunningProcess[] {
  const byId = new Map([...lists].flat().map((process) => [process.id, process]));
  return [...byId.values()].sort((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
}

export function describeProcess({ role, address }: Pick<RunningProcess, 'role' | 'address'>): string {
  return `${role === 'gateway' ? 'gateway' : 'process'} ${address}`;
}
