/**
 * Finds the stubs of sessions and atomic batches by key, and lists the rows that are bound to them. Both
 * structures are in the arena, because every Map or Set of a slot would cost an op several cache misses.
 *
 * A stub and its rows form a circular, doubly linked list through their extra words (row-options.ts). A claim
 * can be in two lists: its session's and its batch's. `stub` and `row` are row ids.
 */
import { tableHash } from '../../platform/tables/table-hash.ts';
import { prefixLength } from '../keys.ts';
import type { Arena } from './arena.ts';
import { RowFlag, RowKind } from './row-kinds.ts';
import { ListWord, wordsAt } from './row-options.ts';
import { findRow } from './rows.ts';
import type { SessionDeadline } from '../session-state/session-deadlines.ts';

const { COUNT, SLOT, SESSION_LINKS, BATCH_LINKS, PREVIOUS, NEXT } = ListWord;

/** The stub with this key, 0 = none. */
export function findStub(
  arena: Arena,
  table: number,
  view: DataView,
  keyAt: number,
  keyLength: number,
): number {
  return findRow(
    arena,
    arena.stubRegionOf(table),
    hashOfStubKey(view, keyAt, keyLength),
    view,
    keyAt,
    keyLength,
  );
}

/** A stub's search value is the `tableHash` of its id, so that a prefetch doesn't have to build the key. */
export function hashOfStubKey(view: DataView, keyAt: number, keyLength: number): number {
  const before = prefixLength(view, keyAt, keyLength) + 1;
  return tableHash(view, keyAt + before, keyLength - before);
}

/** Makes a new stub findable, and gives it an empty list. May replace the views of the arena. */
export function addStub(arena: Arena, table: number, stub: number): void {
  arena.view.setUint32(wordsOf(arena, stub) + COUNT, 0, true);
  link(arena, linksOf(arena, stub), stub, stub);
  arena.indexRow(arena.stubRegionOf(table), hashOfStub(arena, stub), stub);
}

export function removeStub(arena: Arena, table: number, stub: number): void {
  arena.unindexRow(arena.stubRegionOf(table), hashOfStub(arena, stub), stub);
}

export function bindRow(arena: Arena, stub: number, row: number): void {
  const links = linksOf(arena, stub);
  link(arena, links, wordOf(arena, stub, links + PREVIOUS), row);
  link(arena, links, row, stub);
  addToCount(arena, stub, 1);
}

export function unbindRow(arena: Arena, stub: number, row: number): void {
  const links = linksOf(arena, stub);
  link(arena, links, wordOf(arena, row, links + PREVIOUS), wordOf(arena, row, links + NEXT));
  addToCount(arena, stub, -1);
}

/** From now on the stub in slot number `slot` lasts at least until the deadline of its session. */
export function linkStub(arena: Arena, stub: number, slot: number, deadline: SessionDeadline): void {
  if (arena.deadlineOf(stub - arena.base) === deadline) return;
  arena.setDeadline(stub - arena.base, deadline.id);
  arena.view.setInt32(wordsOf(arena, stub) + SLOT, slot, true);
  deadline.locks += boundCount(arena, stub);
}

/** The stub keeps the times that it has now. Unless its slot is leaving, it needs a timer. */
export function unlinkStub(arena: Arena, stub: number): void {
  const at = stub - arena.base;
  const deadline = arena.deadlineOf(at);
  if (deadline === undefined) return;
  arena.setPromisedUntil(at, arena.promisedUntil(at));
  arena.setFreeAt(at, arena.freeAt(at));
  arena.setDeadline(at, 0);
  deadline.locks -= boundCount(arena, stub);
}

/** The number of claims and waiters that are bound to the stub. */
export function boundCount(arena: Arena, stub: number): number {
  return wordOf(arena, stub, COUNT);
}

export function boundRows(arena: Arena, stub: number): number[] {
  const next = linksOf(arena, stub) + NEXT;
  const rows: number[] = [];
  for (let row = wordOf(arena, stub, next); row !== stub; row = wordOf(arena, row, next)) rows.push(row);
  return rows;
}

/** The offset of the session's id in `view`: in the stub's key, after the namespace and the mark. */
export function sessionIdAt(arena: Arena, stub: number): number {
  const keyAt = arena.keyAt(stub - arena.base);
  return keyAt + prefixLength(arena.view, keyAt, arena.keyLength(stub - arena.base)) + 1;
}

/** 0 for stub 0. */
export function sessionIdLength(arena: Arena, stub: number): number {
  const at = stub - arena.base;
  return stub === 0 ? 0 : arena.keyAt(at) + arena.keyLength(at) - sessionIdAt(arena, stub);
}

function linksOf(arena: Arena, stub: number): number {
  return (arena.flags(stub - arena.base) & RowFlag.kind) === RowKind.stub ? SESSION_LINKS : BATCH_LINKS;
}

function link(arena: Arena, links: number, previous: number, next: number): void {
  arena.view.setInt32(wordsOf(arena, previous) + links + NEXT, next, true);
  arena.view.setInt32(wordsOf(arena, next) + links + PREVIOUS, previous, true);
}

function addToCount(arena: Arena, stub: number, by: number): void {
  const words = wordsOf(arena, stub);
  const count = arena.view.getInt32(words + COUNT, true) + by;
  arena.view.setInt32(words + COUNT, count, true);
  const deadline = arena.deadlineOf(stub - arena.base);
  if (deadline === undefined) return;
  deadline.locks += by;
  if (count === 0) deadline.emptied.add(arena.view.getInt32(words + SLOT, true));
}

function wordOf(arena: Arena, row: number, word: number): number {
  return arena.view.getInt32(wordsOf(arena, row) + word, true);
}

function wordsOf(arena: Arena, row: number): number {
  return wordsAt(arena, row - arena.base);
}

function hashOfStub(arena: Arena, stub: number): number {
  return hashOfStubKey(arena.view, arena.keyAt(stub - arena.base), arena.keyLength(stub - arena.base));
}
