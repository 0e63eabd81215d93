/** A TinyWorker's unsent responses, grouped by connection as the front expects them. */
import type { WorkerResponses } from '../../../src/worker/channel/messages.ts';
import { type OpResponse, ResponseBytes, writeResponse } from '../../../src/protocol/binary/response.ts';

export class TinyOutbox {
  private groups = new Map<number, Buffer[]>();
  private readonly out = new ResponseBytes();

  add(connection: number, response: OpResponse): void {
    this.out.reset();
    writeResponse(this.out, response);
    const group = this.groups.get(connection) ?? [];
    group.push(Buffer.from(this.out.bytes.slice(0, this.out.length)));
    this.groups.set(connection, group);
  }

  /** Takes all responses, or returns undefined if there are none. */
  take(): WorkerResponses | undefined {
    const { groups } = this;
    this.groups = new Map();
    if (groups.size === 0) return undefined;
    const parts: Buffer[] = [];
    for (const [connection, responses] of groups) {
      const head = Buffer.alloc(8);
      head.writeUInt32LE(connection, 0);
      head.writeUInt32LE(
        responses.reduce((sum, one) => sum + one.length, 0),
        4,
      );
      parts.push(head, ...responses);
    }
    const all = Buffer.concat(parts);
    const buffer = all.buffer.slice(all.byteOffset, all.byteOffset + all.length) as ArrayBuffer;
    return { kind: 'responses', buffer, length: all.length };
  }
}
