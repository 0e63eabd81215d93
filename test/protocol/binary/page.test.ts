import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { readJsonResponse, writeJsonResponse } from '../../../src/protocol/binary/json-response.ts';
import {
  addClaimEntry,
  OpResponse,
  ResponseBytes,
  readResponse,
  readClaimEntry,
  writeResponse,
} from '../../../src/protocol/binary/response.ts';
import { GrowingBytes, ProtocolError } from '../../../src/protocol/bytes.ts';
import {
  beginListEntry,
  beginListPage,
  endListPage,
  ListPage,
  readListCover,
  readListEntry,
  readListPage,
} from '../../../src/protocol/binary/page.ts';

const slot = fc.integer({ min: 0, max: 4_095 });
const entry = fc.record({
  slot,
  key: fc.uint8Array({ maxLength: 600 }),
  owner: fc.uint8Array({ maxLength: 256 }),
  metadata: fc.uint8Array({ maxLength: 1_024 }),
  fencingToken: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  held: fc.boolean(),
});

function pageOf(
  entries: readonly {
    slot: number;
    key: Uint8Array;
    owner: Uint8Array;
    metadata: Uint8Array;
    fencingToken: number;
    held: boolean;
  }[],
  covered: readonly number[] = [],
) {
  const page = new GrowingBytes(new ArrayBuffer(8));
  const response = new OpResponse();
  beginListPage(page);
  for (const { slot, key, owner, metadata, fencingToken, held } of entries) {
    Object.assign(response, {
      fencingToken,
      holderCount: held ? 1 : 0,
      ownerBytes: owner,
      ownerLength: owner.length,
    });
    Object.assign(response, { metadataBytes: metadata, metadataLength: metadata.length });
    beginListEntry(page, slot, key, 0, key.length, response);
    if (response.holderCount > 0) addClaimEntry(page, response);
  }
  endListPage(page, 17, covered, response);
  const out = new ResponseBytes();
  writeResponse(out, response);
  return out;
}

test('a page survives a round trip through a response', async () => {
  await fc.assert(
    fc.property(fc.array(entry, { maxLength: 20 }), fc.uniqueArray(slot), (entries, slots) => {
      const covered = slots.sort((a, b) => a - b);
      const out = pageOf(entries, covered);
      const response = new OpResponse();
      readResponse(out, 0, response);
      const end = response.detailAt + response.detailLength;
      const page = new ListPage();
      let at = readListPage(out, response.detailAt, end, page);
      expect([page.next, page.count]).toEqual([17, entries.length]);
      for (const { slot, key, fencingToken, held, owner } of entries) {
        at = readListEntry(out, at, end, page, response);
        expect(page.slot).toBe(slot);
        expect(out.bytes.slice(page.keyAt, page.keyAt + page.keyLength)).toEqual(key);
        expect(response.holderCount).toBe(held ? 1 : 0);
        if (!held) continue;
        expect(response.fencingToken).toBe(fencingToken);
        expect(out.bytes.slice(response.ownerAt, response.ownerAt + response.ownerLength)).toEqual(owner);
      }
      expect(readListCover(out, at, end)).toEqual(covered);
    }),
    { numRuns: 50 },
  );
});

test('a page that ends too early is rejected', () => {
  const out = pageOf([
    {
      slot: 1,
      key: Uint8Array.of(65),
      owner: Uint8Array.of(66),
      metadata: new Uint8Array(),
      fencingToken: 1,
      held: true,
    },
  ]);
  const response = new OpResponse();
  readResponse(out, 0, response);
  const page = new ListPage();
  const at = readListPage(out, response.detailAt, out.length, page);
  const coverAt = out.length - 2;
  for (let end = at; end < coverAt; end++) {
    expect(() => readListEntry(out, at, end, page, response)).toThrow(ProtocolError);
  }
  expect(() => readListCover(out, coverAt, coverAt + 1)).toThrow(ProtocolError);
  expect(() => readListPage(out, response.detailAt, response.detailAt + 7, page)).toThrow(ProtocolError);
});

test('an entry may have many holders', () => {
  const page = new GrowingBytes(new ArrayBuffer(8));
  const response = new OpResponse();
  beginListPage(page);
  for (const count of [3, 0, 1]) {
    Object.assign(response, { holderCount: count, mode: 1, queueLength: count });
    beginListEntry(page, 5, Uint8Array.of(65, count), 0, 2, response);
    for (let i = 0; i < count; i++) addClaimEntry(page, Object.assign(response, { fencingToken: 10 + i }));
  }
  endListPage(page, 17, [5], response);
  const out = new ResponseBytes();
  writeResponse(out, response);
  readResponse(out, 0, response);
  const end = response.detailAt + response.detailLength;
  const list = new ListPage();
  let at = readListPage(out, response.detailAt, end, list);
  for (const count of [3, 0, 1]) {
    at = readListEntry(out, at, end, list, response);
    expect([out.bytes[list.keyAt + 1], response.holderCount, response.queueLength]).toEqual([
      count,
      count,
      count,
    ]);
    let entryAt = response.entriesAt;
    for (let i = 0; i < count; i++) {
      entryAt = readClaimEntry(out, entryAt, end, response);
      expect(response).toMatchObject({ fencingToken: 10 + i, mode: 1 });
    }
    expect(entryAt).toBe(at);
  }
  expect(readListCover(out, at, end)).toEqual([5]);
});

test('an activity report is read back', () => {
  const out = new ResponseBytes();
  const response = new OpResponse();
  writeJsonResponse(out, 7, '{"ops":{}}');
  readResponse(out, 0, response);
  const section = response.detailBytes.subarray(response.detailAt, response.detailAt + response.detailLength);
  expect([response.id, readJsonResponse(section)]).toEqual([7, { ops: {} }]);
});
