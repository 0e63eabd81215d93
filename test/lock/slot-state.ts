/** Converts the content of a slot to plain objects. */
import { boundRowsOf } from '../../src/lock/transitions.ts';
import type { EndedTokens } from '../../src/lock/table/ended-tokens.ts';
import { RowKind } from '../../src/lock/table/row-kinds.ts';
import type { Slot } from '../../src/lock/slot.ts';
import { MODE_NAMES } from '../../src/platform/op.ts';

const decoder = new TextDecoder();

export interface ClaimWords {
  readonly fencingToken: number;
  readonly token: string;
  readonly ttlMs: number;
  readonly owner: string;
  readonly metadata: string;
  readonly promisedUntil: number;
  readonly freeAt: number;
}

export interface RowWords extends ClaimWords {
  readonly kind: string;
  readonly name: string;
  readonly principal: string;
  readonly mode: string;
  readonly limit: number;
  readonly permits: number;
  readonly lockDelayMs: number;
  readonly keyed: boolean;
  /** Numbers of the stubs that the row is bound to. */
  readonly session: number;
  readonly batch: number;
}

const KIND_NAMES = Object.fromEntries(Object.entries(RowKind).map(([name, kind]) => [kind, name]));
const KEYED = 0x20;

export function rowInWords(slot: Slot, row: number): RowWords {
  const { claims } = slot;
  const slice = (at: number, length: number): Uint8Array => claims.bytes.slice(at, at + length);
  const text = (at: number, length: number): string => decoder.decode(slice(at, length));
  const latin1 = (at: number, length: number): string => Buffer.from(slice(at, length)).toString('latin1');
  const kind = claims.kind(row);
  const hasName = kind === RowKind.claim || kind === RowKind.waiter || kind === RowKind.delay;
  const key = hasName ? text : latin1;
  return {
    kind: KIND_NAMES[kind],
    name: key(claims.keyAt(row), claims.keyLength(row)),
    fencingToken: claims.fencingToken(row),
    token: latin1(claims.tokenAt(row), claims.tokenLength(row)),
    ttlMs: claims.ttlMs(row),
    owner: text(claims.ownerAt(row), claims.ownerLength(row)),
    metadata: text(claims.metadataAt(row), claims.metadataLength(row)),
    principal: text(claims.principalAt(row), claims.principalLength(row)),
    mode: MODE_NAMES[claims.mode(row)],
    limit: claims.limit(row),
    permits: claims.permits(row),
    lockDelayMs: claims.lockDelayMs(row),
    keyed: (claims.flags(row) & KEYED) !== 0,
    session: claims.stub(row) === 0 ? 0 : claims.fencingToken(claims.stub(row)),
    batch: claims.batch(row) === 0 ? 0 : claims.fencingToken(claims.batch(row)),
    promisedUntil: claims.promisedUntil(row),
    freeAt: claims.freeAt(row),
  };
}

/** All rows, sorted by number. */
export function rowsOf(slot: Slot): RowWords[] {
  const rows = slot.claims.rows().map((row) => rowInWords(slot, row));
  if (rows.length !== slot.claims.count)
    throw new Error(`${rows.length} rows were walked, ${slot.claims.count} counted`);
  return rows.sort((a, b) => a.fencingToken - b.fencingToken);
}

/** The only claim of each lock, by name. For histories in which no lock has several claims. */
export function claimsOf(slot: Slot): Map<string, ClaimWords> {
  const found = new Map<string, ClaimWords>();
  for (const { kind, name, fencingToken, token, ttlMs, owner, metadata, promisedUntil, freeAt } of rowsOf(
    slot,
  )) {
    if (kind === 'claim')
      found.set(name, { fencingToken, token, ttlMs, owner, metadata, promisedUntil, freeAt });
  }
  return found;
}

/** Everything that a checkpoint or the journal stores, in a fixed order: equal states give equal results. */
export function durableState(slot: Slot): unknown {
  const { claims } = slot;
  const rows = rowsOf(slot).map(({ promisedUntil: _promised, freeAt: _free, ...rest }) => rest);
  const numbers = (of: Iterable<number>): number[] => [...of].map((row) => claims.fencingToken(row));
  const locks = [...new Set(slot.extras.contendedLocks.values())]
    .map(({ holders, heldPermits, waiters, delay, first }) => ({
      name: rowInWords(slot, first).name,
      holders: numbers(holders.values()),
      heldPermits,
      waiters: numbers(waiters),
      delay: delay === 0 ? 0 : claims.fencingToken(delay),
    }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const sessions = [...slot.extras.sessionSlots].map(([row, slots]) => ({
    number: claims.fencingToken(row),
    slots: [...slots].sort(([a], [b]) => a - b),
  }));
  sessions.sort((a, b) => a.number - b.number);
  const onStubs = slot
    .stubs()
    .map((stub) => [claims.fencingToken(stub), numbers(boundRowsOf(slot, stub))] as const);
  const wordsOf = (tokens: EndedTokens, table: number) => {
    const words: string[] = [];
    tokens.each(table, (low, high) => words.push(`${high}:${low}`));
    return words;
  };
  const ended = wordsOf(slot.ended, slot.tableIndex);
  const keyed = wordsOf(slot.extras.endedKeyed, 0);
  const counts = { held: claims.held, waiting: claims.waiting, textBytes: claims.textBytes };
  return { counter: slot.counter, rows, locks, sessions, onStubs, ended, keyed, counts, jobs: jobsOf(slot) };
}

function jobsOf({ jobs: table }: Slot): unknown {
  if (table === undefined) return undefined;
  const records = [...table.jobs.values()].flatMap(({ key, lastSuccessAt, failures, newest }) => {
    const firings: unknown[] = [];
    for (let one = newest; one !== undefined; one = one.older)
      firings.push({ ...one, job: { key, lastSuccessAt, failures }, older: undefined, newer: undefined });
    return firings;
  });
  const { clockMs, count, memoryBytes, storedBytes, claimed } = table;
  return { records, clockMs, count, memoryBytes, storedBytes, claimed: [...claimed.keys()] };
}
