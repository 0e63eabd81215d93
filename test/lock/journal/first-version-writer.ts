/** Writes entries of version 1, which releases before 0.13.0 have stored, to test their readers. */
import { putVarint } from '../../../src/lock/journal/codec.ts';
import { EffectKind, EffectWriter, ENTRY_VERSION } from '../../../src/lock/journal/effects.ts';
import { claimFlags, writeClaim } from '../../../src/lock/journal/records.ts';
import type { Slot } from '../../../src/lock/slot.ts';

export class FirstVersionWriter extends EffectWriter {
  override reset(): void {
    super.reset();
    this.bytes[this.start] = ENTRY_VERSION;
  }

  override stamp(wallMs: number): void {
    super.stamp(wallMs);
    this.bytes[this.start] = ENTRY_VERSION;
  }

  override putHead(head: number, slot: number, number: number): number {
    this.count++;
    this.view.setUint8(this.at, head);
    return putVarint(this.view, putVarint(this.view, this.at + 1, slot), number);
  }

  override granted(slot: Slot, row: number): void {
    this.wholeClaim(EffectKind.granted, slot, row);
  }

  override queued(slot: Slot, row: number): void {
    this.wholeClaim(EffectKind.queued, slot, row);
  }

  private wholeClaim(kind: number, slot: Slot, row: number): void {
    this.at = this.putHead(kind | claimFlags(slot, row), slot.number, slot.fencingToken(row));
    writeClaim(this, slot, row);
  }
}
