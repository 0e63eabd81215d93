/** Adds an option, `extra`, to the declarations alone, to test the extension of the binary formats. */
import { expect, test, vi } from 'vitest';
import { Writer } from '../../src/client/protocol/bytes.ts';
import { writeCall } from '../../src/client/transport/codec.ts';
import { Call, PLAIN_PARAMS } from '../../src/client/transport/call.ts';
import { readForward, writeForward } from '../../src/cluster/peers/forward.ts';
import { Kind, Op as ReleasedOp } from '../../src/platform/op.ts';
import { readOptions, writeOptions } from '../../src/protocol/binary/options.ts';
import { parseRequest } from '../../src/protocol/binary/request.ts';
import { GrowingBytes } from '../../src/protocol/bytes.ts';
import { ANONYMOUS } from '../../src/protocol/caller.ts';
import { BatchBytes, readRecord, writeRecord } from '../../src/worker/channel/op-record.ts';

vi.mock('../../src/protocol/acquire-options.ts', async (original) => {
  const declared = await original<{ ACQUIRE_OPTIONS: object[] }>();
  return { ...declared, ACQUIRE_OPTIONS: [...declared.ACQUIRE_OPTIONS.slice(0, 4), { name: 'extra' }] };
});
vi.mock('../../src/client/acquire-options.ts', () => ({
  INTEGER_OPTIONS: ['limit', 'lockDelayMs', 'extra'],
}));

class Op extends ReleasedOp {
  extra = 0;

  override get hasOptions(): boolean {
    return super.hasOptions || this.extra !== 0;
  }

  override clearOptions(): void {
    super.clearOptions();
    this.extra = 0;
  }
}

const SESSION = 's'.repeat(22);
/** mode 1, limit 0, waitMs 0, lockDelayMs 5. */
const FIXED = '0100000000000005000000';

function read(hex: string): number {
  const bytes = Uint8Array.from(Buffer.from(hex, 'hex'));
  return readOptions(new DataView(bytes.buffer), 0, bytes.length, new Op());
}

test.each([
  [0, FIXED],
  [7, `8${FIXED.slice(1)}0107000000`],
])('with the value %i the options are %s', (extra, hex) => {
  const { bytes, view } = new GrowingBytes();
  const end = writeOptions(view, 0, Object.assign(new Op(), { mode: 1, lockDelayMs: 5, extra }));
  expect(Buffer.from(bytes.subarray(0, end)).toString('hex')).toBe(hex);
  expect(read(hex)).toBe(end);
});

test.each([
  ['missing', ''],
  ['empty', '00'],
  ['truncated', '01070000'],
  ['of a later version', '020700000008000000'],
])('an extension that is %s is rejected', (_, extension) => {
  expect(read(`8${FIXED.slice(1)}${extension}`)).toBe(-1);
});

test.each([0, 1, 0xffff_ffff])('the value %i survives a request, a forward and an op record', (extra) => {
  const request = new Writer();
  const params = { ...PLAIN_PARAMS, mode: 1, sessionId: SESSION, extra };
  writeCall(request, Object.assign(new Call(Kind.acquire, 'name', 't'.repeat(22), 0), { params }));
  const [parsed, forwarded, recorded] = [0, 1, 2].map(() => Object.assign(new Op(), { extra: 99 }));
  expect(parseRequest(request.bytes, request.view, 0, parsed, ANONYMOUS)).toBe('');
  const forward = new GrowingBytes();
  writeForward(forward, parsed, 1, 0);
  expect(readForward(forward.bytes, forward.view, 0, forward.length, forwarded)).toBe(forward.length);
  const batch = new BatchBytes(new ArrayBuffer(1_024));
  writeRecord(batch, forwarded);
  readRecord(batch, 0, recorded);
  const stringAt = (at: number, length: number): string =>
    Buffer.from(recorded.bytes.subarray(at, at + length)).toString();
  expect(recorded).toMatchObject({ mode: 1, extra });
  expect(stringAt(recorded.keyAt, recorded.keyLength)).toBe('name');
  expect(stringAt(recorded.sessionAt, recorded.sessionLength)).toBe(SESSION);
});
