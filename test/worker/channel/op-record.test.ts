import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Op } from '../../../src/platform/op.ts';
import {
  BatchBytes,
  kindAt,
  readRecord,
  recordBytes,
  writeRecord,
} from '../../../src/worker/channel/op-record.ts';
import { opOf } from '../../lock/op-words.ts';

const words = fc.record({
  kind: fc.constantFrom('acquire' as const, 'release' as const, 'confirm' as const),
  name: fc.constantFrom('a', 'team\0b'),
  token: fc.constantFrom('uuid:1', 'plain'),
  owner: fc.constantFrom('', 'me'),
  principal: fc.constantFrom('', 'ci'),
  waitMs: fc.constantFrom(0, 5),
  address: fc.constantFrom('', '7f000001', '20010db8000000000000000000000001'),
});

/** All strings and numbers of an op. */
function contentOf(op: Op): object {
  const text = (at: number, length: number, bytes = op.bytes): string =>
    Buffer.from(bytes.subarray(at, at + length)).toString('hex');
  return {
    kind: op.kind,
    waitMs: op.waitMs,
    key: text(op.keyAt, op.keyLength),
    token: text(op.tokenAt, op.tokenLength),
    owner: text(op.ownerAt, op.ownerLength),
    principal: text(op.principalAt, op.principalLength),
    address: text(op.addressAt, op.addressLength, op.addressBytes),
  };
}

it('reads what was written, also when it is written again', async () => {
  await fc.assert(
    fc.property(fc.array(words, { minLength: 1, maxLength: 5 }), (all) => {
      const ops = all.map((one) => opOf(one));
      const batch = new BatchBytes(new ArrayBuffer(ops.reduce((sum, op) => sum + recordBytes(op), 0)));
      for (const op of ops) writeRecord(batch, op);
      expect(batch.length).toBe(batch.bytes.length);
      const read = new Op();
      let at = 0;
      for (const op of ops) {
        expect(kindAt(batch, at)).toBe(op.kind);
        at = readRecord(batch, at, read);
        expect(contentOf(read)).toEqual(contentOf(op));
        const copy = new BatchBytes(new ArrayBuffer(recordBytes(read)));
        writeRecord(copy, read);
        readRecord(copy, 0, read);
        expect(contentOf(read)).toEqual(contentOf(op));
      }
      expect(at).toBe(batch.length);
    }),
  );
});
