/**
 * Collects the messages for a JSON socket, in order, until they are flushed. Responses to
 * the requests of an array share a frame; every other message gets its own.
 *
 *   add ──► waits as a string ──┐
 *   begin ──────────────────────┼─► bytes in the buffer of all sockets ──flush──► sent
 *   hold ──► until any other ───┘
 *
 * The shared buffer holds the bytes of one socket at a time. They are sent before another socket writes.
 */
import { TextWriter, UTF8_BYTES_MAX } from '../../../platform/text-writer.ts';
import { FREQUENT_BYTES_MAX, type KeptRequest } from '../../../protocol/json/kept-request.ts';
import type { ConfirmingSocket, HeldConfirmations } from './held-confirmations.ts';
import type { SocketWriter } from './socket-writer.ts';

/** Holds about 2,000 responses to acquires. */
const BUFFER_BYTES = 512 * 1024;
/** Extra bytes per message: the closing bracket of the previous array, and the brackets of its own array. */
const BRACKETS = 3;

class Frames {
  private readonly out = new TextWriter(BUFFER_BYTES);
  private writer: SocketWriter | undefined;
  /** Where each frame begins. */
  private starts: number[] = [];
  private isArrayOpen = false;

  begin(writer: SocketWriter, bytes: number, inArray: boolean): TextWriter {
    const { out } = this;
    if (writer !== this.writer || out.at + bytes + BRACKETS > BUFFER_BYTES) this.send();
    this.writer = writer;
    out.ensureCapacity(bytes + BRACKETS);
    if (inArray && this.isArrayOpen) out.character(',');
    else {
      this.closeArray();
      this.starts.push(out.at);
      if (inArray) out.character('[');
      this.isArrayOpen = inArray;
    }
    return out;
  }

  send(): void {
    const { out, writer, starts } = this;
    if (writer === undefined) return;
    this.closeArray();
    const frames = starts.map((start, i) => out.part(start, starts[i + 1] ?? out.at));
    this.writer = undefined;
    this.starts = [];
    out.at = 0;
    // Another socket can write during these sends only if they close this socket, which then sends nothing
    // more.
    if (frames.length === 1) writer.send(frames[0], false);
    else writer.together(() => frames.forEach((frame) => writer.send(frame, false)));
  }

  private closeArray(): void {
    if (this.isArrayOpen) this.out.character(']');
    this.isArrayOpen = false;
  }
}

const frames = new Frames();

export class JsonOutbox implements ConfirmingSocket {
  private readonly writer: SocketWriter;
  private readonly confirmations: HeldConfirmations;
  /** Early releases whose 204 goes before the next other message. `confirmations` lists this outbox while there are any. */
  private readonly held: KeptRequest[] = [];
  private waiting: { readonly text: string; readonly inArray: boolean }[] = [];

  constructor(writer: SocketWriter, confirmations: HeldConfirmations) {
    this.writer = writer;
    this.confirmations = confirmations;
  }

  hold(release: KeptRequest): void {
    if (this.held.push(release) === 1) this.confirmations.add(this);
  }

  add(text: string, inArray: boolean): void {
    this.waiting.push({ text, inArray });
  }

  /** Adds a message of at most `bytes`, which the caller writes at once. */
  begin(bytes: number, inArray: boolean): TextWriter {
    this.writeHeld();
    this.writeWaiting();
    return frames.begin(this.writer, bytes, inArray);
  }

  flush(): void {
    this.writeWaiting();
    frames.send();
  }

  sendHeld(): void {
    this.writeHeld();
    this.flush();
  }

  private writeHeld(): void {
    const { held } = this;
    if (held.length === 0) return;
    this.confirmations.delete(this);
    for (const release of held)
      release.writeConfirmed(frames.begin(this.writer, FREQUENT_BYTES_MAX, release.inArray));
    held.length = 0;
  }

  private writeWaiting(): void {
    const { waiting } = this;
    if (waiting.length === 0) return;
    this.writeHeld();
    this.waiting = [];
    for (const { text, inArray } of waiting)
      frames.begin(this.writer, UTF8_BYTES_MAX * text.length, inArray).text(text);
  }
}
