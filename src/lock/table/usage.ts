/**
 * Counts the locks, waiters and sessions of each principal and namespace in the slots of a
 * worker, for its quotas. Without quotas nothing is counted.
 */
import { latin1 } from './latin1.ts';
import { RowKind } from './row-kinds.ts';

/** Counts, indexed by RowKind. Sockets are counted by the front. */
export type Counts = [locks: number, waiters: number, sessions: number, sockets: number];

/** The index of the socket count in Counts. */
export const SOCKETS = 3;

/** The fields of a row or op that identify its namespace and principal. */
export interface Belongings {
  readonly bytes: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
  readonly principalAt: number;
  readonly principalLength: number;
}

/** Names are latin1 strings: one character per byte of their UTF-8. */
export class Usage {
  readonly principals = new Map<string, Counts>();
  readonly namespaces = new Map<string, Counts>();

  /** Sets the number of open sockets in this process for each name. Names that are not listed have none. */
  setSockets(scope: 'principals' | 'namespaces', sockets: ReadonlyMap<string, number>): void {
    for (const [name, counts] of this[scope]) change(this[scope], name, SOCKETS, -counts[SOCKETS]);
    for (const [name, count] of sockets) change(this[scope], name, SOCKETS, count);
  }

  change(of: Belongings, kind: number, by: number): void {
    if (kind > RowKind.session) return;
    change(this.principals, principalOf(of), kind, by);
    change(this.namespaces, namespaceOf(of), kind, by);
  }
}

export function principalOf({ bytes, principalAt, principalLength }: Belongings): string {
  return latin1(bytes, principalAt, principalLength);
}

/** The part of the key before its zero byte; '' for the default namespace, which has no prefix in keys. */
export function namespaceOf({ bytes, keyAt, keyLength }: Belongings): string {
  const end = bytes.indexOf(0, keyAt);
  return end < 0 || end >= keyAt + keyLength ? '' : latin1(bytes, keyAt, end - keyAt);
}

function change(all: Map<string, Counts>, name: string, kind: number, by: number): void {
  const counts: Counts = all.get(name) ?? [0, 0, 0, 0];
  counts[kind] += by;
  if (counts.every((count) => count === 0)) all.delete(name);
  else all.set(name, counts);
}
