/** Kafka brokers that speak one version of Produce, and respond with whatever error a test asks for. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { Reader, Writer } from '@platformatic/kafka';

const API = { produce: 0, metadata: 3, versions: 18, producerId: 22 } as const;
export const NOT_LEADER = 6;
/** Two tagged fields: the new leader with its epoch, and one that a later Kafka might add. */
export const NEW_LEADER_TAGS = Buffer.from([2, 0, 9, 0, 0, 0, 1, 0, 0, 0, 1, 0, 7, 1, 42]);
/** In a record batch: the producer's id and epoch and the first sequence number, followed by the count. */
const SEQUENCE_AT = 43;
const COUNT_AT = 57;

export class MockBrokers {
  /** The index of each partition's leader. */
  leaders = [0, 0, 0, 0];
  /** By partition: the error code of its Produce responses. */
  readonly errors = new Map<number, number>();
  throttleMs = 0;
  /** The messages that were stored. A batch with known sequence numbers is dropped, as by a real broker. */
  stored = 0;
  producers = 0;
  /** The `performance.now()` time of each Produce request. */
  readonly producedAt: number[] = [];
  private readonly version: number;
  private readonly brokers: { readonly server: Server; readonly port: number; readonly sockets: Socket[] }[] =
    [];
  private readonly sequences = new Set<string>();

  private constructor(version: number) {
    this.version = version;
  }

  static async start(produceVersion: number): Promise<MockBrokers> {
    const mock = new MockBrokers(produceVersion);
    for (const node of [0, 1]) {
      const server = createServer((socket) => mock.serve(node, socket)).listen(0, '127.0.0.1');
      await once(server, 'listening');
      mock.brokers.push({ server, port: (server.address() as AddressInfo).port, sockets: [] });
    }
    return mock;
  }

  addressOf(node: number): string {
    return `127.0.0.1:${this.brokers[node].port}`;
  }

  stop(...nodes: number[]): void {
    for (const node of nodes) {
      this.brokers[node].server.close();
      for (const socket of this.brokers[node].sockets) socket.destroy();
    }
  }

  private serve(node: number, socket: Socket): void {
    let bytes = Buffer.alloc(0);
    this.brokers[node].sockets.push(socket.on('error', () => {}));
    socket.on('data', (more: Buffer) => {
      bytes = Buffer.concat([bytes, more]);
      while (bytes.length >= 4 && bytes.length >= 4 + bytes.readInt32BE(0)) {
        const end = 4 + bytes.readInt32BE(0);
        socket.write(this.respond(node, Reader.from(bytes.subarray(4, end))).prependLength().buffer);
        bytes = bytes.subarray(end);
      }
    });
  }

  private respond(node: number, request: Reader): Writer {
    const [api, version] = [request.readInt16(), request.readInt16()];
    const out = Writer.create().appendInt32(request.readInt32());
    request.readNullableString(false);
    if (api === API.versions) {
      const versions = [
        [API.produce, this.version],
        [API.metadata, 9],
        [API.producerId, 5],
      ];
      out
        .appendInt16(0)
        .appendArray(versions, (to, [key, only]) => to.appendInt16(key).appendInt16(only).appendInt16(only));
      return out.appendInt32(0).appendTaggedFields();
    }
    const isCompact = api !== API.produce || version >= 9;
    if (isCompact) {
      request.skip(1);
      out.appendTaggedFields();
    }
    if (api === API.produce) this.produce(node, request, out, isCompact);
    else if (api === API.metadata) this.describe(request, out);
    else out.appendInt32(0).appendInt16(0).appendInt64(BigInt(++this.producers)).appendInt16(0);
    return isCompact ? out.appendTaggedFields() : out;
  }

  private describe(request: Reader, out: Writer): void {
    const none = (): void => {};
    out.appendInt32(0);
    out.appendArray(this.brokers, (to, { port }, node) =>
      to.appendInt32(node).appendString('127.0.0.1').appendInt32(port).appendString(null),
    );
    out.appendString('mock').appendInt32(0);
    out.appendArray(
      request.readArray((from) => from.readString()),
      (to, topic) => {
        to.appendInt16(0).appendString(topic).appendBoolean(false);
        to.appendArray(this.leaders, (_, leader, partition) => {
          to.appendInt16(0).appendInt32(partition).appendInt32(leader).appendInt32(0);
          to.appendArray([], none).appendArray([], none).appendArray([], none);
        });
        to.appendInt32(0);
      },
    );
    out.appendInt32(0);
  }

  private produce(node: number, request: Reader, out: Writer, isCompact: boolean): void {
    this.producedAt.push(performance.now());
    request.readNullableString(isCompact);
    // The acks, the timeout, and the number of topics, which is 1.
    request.skip(2 + 4 + (isCompact ? 1 : 4));
    const topic = request.readString(isCompact);
    const parts = request.readArray(
      (from) => [from.readInt32(), from.readBytes(isCompact)] as const,
      isCompact,
      isCompact,
    );
    const writePart = (to: Writer, [partition, batch]: (typeof parts)[number]): void => {
      const code = this.leaders[partition] === node ? (this.errors.get(partition) ?? 0) : NOT_LEADER;
      const sequence = `${topic} ${partition} ${batch.toString('hex', SEQUENCE_AT, COUNT_AT)}`;
      if (code === 0 && !this.sequences.has(sequence)) {
        this.sequences.add(sequence);
        this.stored += batch.readInt32BE(COUNT_AT);
      }
      to.appendInt32(partition).appendInt16(code).appendInt64(0n).appendInt64(-1n).appendInt64(0n);
      if (this.version >= 8) to.appendArray([], () => {}, isCompact).appendString(null, isCompact);
      if (this.version >= 10 && code === NOT_LEADER) to.append(NEW_LEADER_TAGS);
      else if (isCompact) to.appendTaggedFields();
    };
    const writeTopic = (to: Writer): unknown =>
      to.appendString(topic, isCompact).appendArray(parts, writePart, isCompact, false);
    out.appendArray([topic], writeTopic, isCompact, isCompact).appendInt32(this.throttleMs);
  }
}
