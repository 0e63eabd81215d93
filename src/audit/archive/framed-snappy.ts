/**
 * Brokers compress a topic with `compression.type=snappy` in the framing of the Java library, which the Kafka
 * client cannot read:
 *
 *   magic:8 version:i32 compatible:i32 (length:i32 block)*
 */
import { compressionsAlgorithms } from '@platformatic/kafka';

const MAGIC = Buffer.from('\x82SNAPPY\0', 'latin1');
const HEADER_BYTES = 16;
const LENGTH_BYTES = 4;

const { snappy } = compressionsAlgorithms;
const { decompressSync: decompressBlock } = snappy;

/** The client has no option for codecs, so this replaces the entry in its codec table. It is idempotent. */
export function supportFramedSnappy(): void {
  Object.assign(snappy, { decompressSync: decompress });
}

function decompress(data: Buffer): Buffer {
  if (!MAGIC.equals(data.subarray(0, MAGIC.length))) return decompressBlock(data);
  const blocks: Buffer[] = [];
  for (let at = HEADER_BYTES; at < data.length;) {
    const end = at + LENGTH_BYTES + data.readUInt32BE(at);
    blocks.push(decompressBlock(data.subarray(at + LENGTH_BYTES, end)));
    at = end;
  }
  return Buffer.concat(blocks);
}
