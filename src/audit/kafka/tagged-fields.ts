/**
 * Corrects how the Kafka library skips tagged fields. It takes their count for a length, and so misreads the rest
 * of every response that has one. From Produce 10 and Fetch 16 on, a broker names a partition's new leader in one.
 * Version 2.15 of the library has the fix, but needs Node 22.
 *
 *   count:uvarint (tag:uvarint size:uvarint bytes)*
 */
import { Reader } from '@platformatic/kafka';

/** All parsers of the library use this method. The call is idempotent. */
export function supportTaggedFields(): void {
  Reader.prototype.readTaggedFields = skipTaggedFields;
}

function skipTaggedFields(this: Reader): void {
  for (let count = this.readUnsignedVarInt(); count > 0; count--) {
    this.readUnsignedVarInt();
    this.skip(this.readUnsignedVarInt());
  }
}
