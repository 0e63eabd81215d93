/**
 * Reads the body of one request. Its chunks may arrive before or after a handler asks for it, because the listener
 * drops those that nobody receives, and verifying an access token takes a while.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { HttpResponse } from '../listeners/listener.ts';
import { UnfinishedBody } from './unfinished-body.ts';

/** Gets exactly one of these calls, unless it has called `discard`. */
export interface BodyReader {
  /** `body` is valid only during the call. */
  bodyArrived(body: Buffer): void;
  bodyIsTooLarge(bytesMax: number): void;
  /** The process holds too many unfinished bodies. */
  bodyWasDropped(): void;
}

export class RequestBody {
  private readonly reader: BodyReader;
  private state: 'arriving' | 'complete' | 'discarded' = 'arriving';
  /** undefined until a handler asks for the body. */
  private bytesMax: number | undefined;
  private length = 0;
  private unfinished: UnfinishedBody | undefined;

  /** Must be created before the request handler returns. */
  constructor(response: HttpResponse, reader: BodyReader) {
    this.reader = reader;
    response.onData((chunk, isLast) => this.receive(chunk, isLast));
  }

  read(bytesMax: number): void {
    this.bytesMax = bytesMax;
    if (this.state !== 'complete') return;
    if (this.length > bytesMax) this.reader.bodyIsTooLarge(bytesMax);
    else this.reader.bodyArrived(this.unfinished!.take());
  }

  /** Must be called when the exchange ends. */
  discard(): void {
    this.state = 'discarded';
    this.unfinished?.discard();
  }

  private receive(chunk: ArrayBuffer | Buffer, isLast: boolean): void {
    if (this.state === 'discarded') return;
    this.length += chunk.byteLength;
    const bytesMax = this.bytesMax ?? LIMITS.batchBytesMax;
    if (this.length > bytesMax) {
      // Read the body to its end: if the connection closed while the client is still sending, the client
      // would lose the response.
      this.unfinished?.discard();
      if (isLast || this.length > LIMITS.bodyBytesSkippedMax) this.reader.bodyIsTooLarge(bytesMax);
    } else if (isLast && this.unfinished === undefined && this.bytesMax !== undefined) {
      this.reader.bodyArrived(bufferOf(chunk));
    } else {
      if (isLast) this.state = 'complete';
      this.unfinished ??= new UnfinishedBody(() => this.reader.bodyWasDropped());
      this.unfinished.add(bufferOf(chunk));
      if (this.bytesMax !== undefined) this.read(bytesMax);
    }
  }
}

function bufferOf(chunk: ArrayBuffer | Buffer): Buffer {
  return ArrayBuffer.isView(chunk) ? chunk : Buffer.from(chunk);
}
