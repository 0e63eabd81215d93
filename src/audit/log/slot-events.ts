/**
 * The events of one slot in one group. The stored value holds the schema version, the hash of the preceding event, and
 * a line of members per event; the rest of each event is derived from these. Values written by older versions hold
 * complete events.
 *
 * Deriving an event hashes all before it, so a query first selects by the lines, and derives only what it returns.
 */
import type { Buffer } from 'node:buffer';
import { inflateRawSync } from 'node:zlib';
import { type AuditEvent, eventText, hashOfEvent } from '../event.ts';
import { DICTIONARY } from './deflater.ts';

const POSITION = /"slot":(\d+),"number":(\d+),"place":(\d+)/;
const TIME = '"time":"';

export function inflate(value: Buffer): Buffer {
  return inflateRawSync(value, { dictionary: DICTIONARY });
}

export class SlotEvents {
  /** One per event, oldest first. */
  readonly lines: readonly string[];
  private readonly cluster: string;
  private readonly version: number;
  /** The JSON of the events that have been derived, and the hash of the last one. */
  private readonly texts: string[];
  private previous: string | undefined;

  constructor(inflated: Buffer, cluster: string) {
    const lines = inflated.toString().split('\n');
    const isComplete = lines[0].startsWith('{');
    const [version, hash] = isComplete ? [] : lines[0].split(' ');
    this.lines = isComplete ? lines : lines.slice(1);
    this.texts = isComplete ? lines : [];
    this.cluster = cluster;
    this.version = Number(version);
    this.previous = hash || undefined;
  }

  timeOf(index: number): string {
    const line = this.lines[index];
    const at = line.indexOf(TIME) + TIME.length;
    return line.slice(at, line.indexOf('"', at));
  }

  /** The event, perhaps without `version`, `id` and `previous`. */
  membersOf(index: number): AuditEvent {
    const line = this.lines[index];
    return JSON.parse(line.startsWith('{') ? line : `{${line}}`) as AuditEvent;
  }

  /** The JSON of the whole event. */
  textOf(index: number): string {
    const { texts, version, cluster } = this;
    while (texts.length <= index) {
      const members = this.lines[texts.length];
      const [, slot, number, place] = POSITION.exec(members)!.map(Number);
      const text = eventText({ version, cluster, slot, number, place, previous: this.previous }, members);
      this.previous = hashOfEvent(text);
      texts.push(text);
    }
    return texts[index];
  }
}
