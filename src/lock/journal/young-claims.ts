/**
 * Defers the replay of plain grants, because most locks are released within milliseconds. If the release comes in
 * time, the claim never gets a row, and only its ended token is stored.
 *
 *   granted ─► deferred ─ released ─► gone
 *                 └─ another effect needs its cell, the log needs its bytes, or `settle` ─► a row of its slot
 *
 * The hash of a lock selects its cell, so the effects of one lock still apply in order. The other effects that change
 * claims go through a stub, and a deferred claim has none.
 */
import { Mode } from '../../platform/op.ts';
import type { Slot } from '../slot.ts';
import { EndReason, RowKind } from '../table/row-kinds.ts';
import { restoreAge } from './claim-ages.ts';
import { ByteReader, JournalError } from './codec.ts';
import { type Effect, EffectKind, SLOT_MAX } from './effects.ts';
import { ClaimRecord, readClaim } from './records.ts';
import { loadRow, replayEntry, type ReplayResult, type SlotOf } from './replay.ts';
import { Common } from './shared-values.ts';

/** Also bounds the work of `settle`, to a few milliseconds. */
const CELLS = 8_192;
/** The log has two halves, which are filled in turns. Each takes about 5,000 grants with their releases. */
const HALF_BYTES = 384 * 1024;

// The fields of a cell. EFFECT is a position in the log, and 0 in a free cell.
const EFFECT = 0;
const SLOT = 1;
const TOKEN = 2;
const TOKEN_LENGTH = 3;
/** The position of the claim's common fields, or 0. */
const COMMON = 4;
const FIELDS = 5;

export class YoungClaims {
  private readonly slots: readonly (Slot | undefined)[];
  private readonly cells: Int32Array;
  /** By cell. */
  private readonly fencingTokens: Float64Array;
  private readonly timesMs: Float64Array;
  /** Both clocks at the last replay. */
  private now = 0;
  private wallMs = 0;
  private readonly halfBytes: number;
  /** Copies of the newest entries. */
  private readonly log: Uint8Array;
  private readonly view: DataView;
  private logEnd = 0;
  private halfEnd: number;
  private count = 0;
  private readonly reader: ByteReader;
  private readonly record = new ClaimRecord();
  private readonly common = new Common();

  /**
   * @param slots by number. The claims of a slot that is removed are dropped; `settle` before it is put back
   * @param cells a power of two
   */
  constructor(slots: readonly (Slot | undefined)[], cells = CELLS, halfBytes = HALF_BYTES) {
    this.slots = slots;
    this.cells = new Int32Array(FIELDS * cells);
    this.fencingTokens = new Float64Array(cells);
    this.timesMs = new Float64Array(cells);
    this.halfEnd = this.halfBytes = halfBytes;
    this.log = new Uint8Array(2 * halfBytes);
    this.view = new DataView(this.log.buffer);
    this.reader = new ByteReader(this.log, 0, this.log.length);
  }

  /** Like `replayEntry`, but the slots lack some of their claims until `settle`. */
  replay(entry: Uint8Array, slotOf: SlotOf, now: number, wallMs = now): ReplayResult {
    this.now = now;
    this.wallMs = wallMs;
    if (entry.length > this.halfBytes) {
      this.settle();
      return replayEntry(entry, 0, entry.length, slotOf, now, wallMs);
    }
    if (this.logEnd + entry.length > this.halfEnd) {
      this.logEnd = this.halfEnd % this.log.length;
      this.halfEnd = this.logEnd + this.halfBytes;
      this.settle(this.logEnd, this.halfEnd);
    }
    const at = this.logEnd;
    this.log.set(entry, at);
    this.logEnd += entry.length;
    return replayEntry(this.log, at, this.logEnd, slotOf, now, wallMs, this);
  }

  /** Adds the rows of all deferred claims, or of those in a part of the log. @throws JournalError */
  settle(from = 0, end = this.log.length): void {
    const { cells } = this;
    for (let cell = 0; cell < cells.length && this.count > 0; cell += FIELDS)
      if (cells[cell + EFFECT] > from && cells[cell + EFFECT] < end) this.addRow(cell);
  }

  /** See `Shortcut`. */
  takes(slot: Slot, effect: Effect, now: number): boolean {
    const { cells, fencingTokens } = this;
    const index = effect.hash & (fencingTokens.length - 1);
    const cell = FIELDS * index;
    if (cells[cell + EFFECT] !== 0) {
      const isSame = cells[cell + SLOT] === effect.slot && fencingTokens[index] === effect.fencingToken;
      if (isSame && effect.kind === EffectKind.ended && effect.reason === EndReason.released) {
        const length = cells[cell + TOKEN_LENGTH];
        slot.ended.add(slot.tableIndex, effect.hash | 0, this.view, cells[cell + TOKEN], length, now);
        this.free(cell);
        return true;
      }
      this.addRow(cell);
    }
    if (!isPlainGrant(effect)) return false;
    cells[cell + EFFECT] = effect.at;
    cells[cell + SLOT] = effect.slot;
    cells[cell + TOKEN] = effect.tokenAt;
    cells[cell + TOKEN_LENGTH] = effect.tokenLength;
    cells[cell + COMMON] = effect.common.at;
    fencingTokens[index] = effect.number;
    this.timesMs[index] = effect.timeMs;
    this.count++;
    return true;
  }

  private addRow(cell: number): void {
    const { reader, record } = this;
    reader.at = this.cells[cell + COMMON];
    const common = reader.at === 0 ? undefined : this.common;
    common?.read(reader);
    reader.at = this.cells[cell + EFFECT];
    this.free(cell);
    const flags = reader.u8() ^ EffectKind.granted;
    const slot = this.slots[reader.varint('slot', 0, SLOT_MAX)];
    if (slot === undefined) return;
    // The stored number lacks its base.
    reader.varint('number', 0, Number.MAX_SAFE_INTEGER);
    record.fencingToken = this.fencingTokens[cell / FIELDS];
    readClaim(reader, flags, record, common);
    const row = loadRow(slot, record, RowKind.claim);
    if (typeof row === 'string')
      throw new JournalError(`effect ${record.fencingToken} of slot ${slot.number} ${row}`, 0);
    restoreAge(slot, row, this.timesMs[cell / FIELDS], this.now, this.wallMs);
  }

  private free(cell: number): void {
    this.cells[cell + EFFECT] = 0;
    this.count--;
  }
}

function isPlainGrant({ kind, mode, keyed, stub, batch, lockDelayMs }: Effect): boolean {
  return kind === EffectKind.granted && mode === Mode.exclusive && !keyed && stub + batch + lockDelayMs === 0;
}
