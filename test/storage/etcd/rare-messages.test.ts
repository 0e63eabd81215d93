/** Compares the messages of rare calls with the codec of etcd3. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { GrpcMessages } from '../../../src/storage/etcd/http2/grpc-messages.ts';
import { clusterOf, decodeMember, grpcPieces } from '../../../src/storage/etcd/grpc/messages.ts';
import {
  decodeLeaseGrant,
  decodeTxn,
  decodeWatchResponse,
  encodeCompaction,
  encodeLeaseGrant,
  encodeLeaseRevoke,
  encodeMoveLeader,
  encodeRange,
  encodeReads,
  encodeTxn,
  encodeWatch,
} from '../../../src/storage/etcd/grpc/rare-messages.ts';
import { WireError } from '../../../src/storage/etcd/grpc/wire.ts';
import { method } from './codec.ts';

const revision = fc.oneof(fc.nat(300), fc.maxSafeNat());
const key = fc.string({ minLength: 1, maxLength: 200, unit: 'grapheme' });
const value = fc.uint8Array({ maxLength: 300 });
const id = fc.bigInt({ min: 1n, max: 2n ** 64n - 1n });
const lease = fc.bigInt({ min: 1n, max: 2n ** 63n - 1n }).map(String);
const keyValue = fc.record({ key, value, modRevision: revision });

const read = (service: string, name: string, request: Uint8Array) =>
  method(service, name).requestDeserialize(Buffer.from(request));

const kvOf = (entry: { key: string; value: Uint8Array; modRevision: number }) => ({
  key: Buffer.from(entry.key),
  value: Buffer.from(entry.value),
  mod_revision: String(entry.modRevision),
  create_revision: '3',
  lease: '77',
});

const plain = <Entry extends { value: Uint8Array | undefined }>(entries: readonly Entry[]) =>
  entries.map((entry) => ({ ...entry, value: entry.value && Uint8Array.from(entry.value) }));

describe('requests', () => {
  it('read a range', async () => {
    const range = fc.record({ key, to: key, limit: fc.nat(), revision, keysOnly: fc.boolean() });
    await fc.assert(
      fc.property(range, (one) => {
        expect(read('KV', 'Range', encodeRange(one))).toEqual({
          key: Buffer.from(one.key),
          range_end: Buffer.from(one.to),
          limit: String(one.limit),
          revision: String(one.revision),
          keys_only: one.keysOnly,
        });
      }),
    );
  });

  it('read what was written after a revision linearizably', async () => {
    const limit = fc.integer({ min: 1, max: 10_000 });
    const after = revision.filter((number) => number < Number.MAX_SAFE_INTEGER);
    await fc.assert(
      fc.property(key, key, after, limit, (from, to, number, most) => {
        const request = encodeRange({ key: from, to, limit: most, afterRevision: number });
        expect(read('KV', 'Range', request)).toEqual({
          key: Buffer.from(from),
          range_end: Buffer.from(to),
          limit: String(most),
          min_mod_revision: String(number + 1),
        });
      }),
    );
  });

  it('read several keys from one member', async () => {
    await fc.assert(
      fc.property(fc.array(key, { minLength: 1, maxLength: 5 }), revision, (keys, at) => {
        const ranges = keys.map((one) => ({ key: one, limit: 1, revision: at, serializable: true }));
        const expected = keys.map((one) => ({
          request: 'request_range',
          request_range: { key: Buffer.from(one), limit: '1', revision: String(at), serializable: true },
        }));
        expect(read('KV', 'Txn', encodeReads(ranges))).toEqual({ success: expected });
      }),
    );
  });

  it('compare, change, and read if a comparison fails', async () => {
    const compares = fc.array(fc.record({ key, modRevision: revision }), { minLength: 1, maxLength: 4 });
    const puts = fc.array(fc.record({ put: key, value, lease }), { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(
        compares,
        puts,
        fc.array(key, { minLength: 1, maxLength: 4 }),
        (ifs, changes, orElseGet) => {
          expect(read('KV', 'Txn', encodeTxn({ compares: ifs, changes, orElseGet }))).toEqual({
            compare: ifs.map((one) => ({
              target: 'Mod',
              key: Buffer.from(one.key),
              target_union: 'mod_revision',
              mod_revision: String(one.modRevision),
            })),
            success: changes.map((one) => ({
              request: 'request_put',
              request_put: { key: Buffer.from(one.put), value: Buffer.from(one.value), lease: one.lease },
            })),
            failure: orElseGet.map((one) => ({
              request: 'request_range',
              request_range: { key: Buffer.from(one), limit: '1' },
            })),
          });
        },
      ),
    );
  });

  it('watch, compact, and manage leases and the leader', async () => {
    await fc.assert(
      fc.property(key, key, revision, lease, id, (from, to, at, ID, member) => {
        expect(read('Watch', 'Watch', encodeWatch(from, to, at))).toEqual({
          request_union: 'create_request',
          create_request: { key: Buffer.from(from), range_end: Buffer.from(to), start_revision: String(at) },
        });
        expect(read('KV', 'Compact', encodeCompaction(at))).toEqual({ revision: String(at), physical: true });
        expect(read('Lease', 'LeaseGrant', encodeLeaseGrant(at))).toEqual({ TTL: String(at) });
        expect(read('Lease', 'LeaseRevoke', encodeLeaseRevoke(ID))).toEqual({ ID });
        expect(read('Maintenance', 'MoveLeader', encodeMoveLeader(member))).toEqual({
          targetID: String(member),
        });
      }),
    );
  });
});

describe('responses', () => {
  it('of a transaction', async () => {
    await fc.assert(
      fc.property(id, revision, fc.array(keyValue, { maxLength: 4 }), (cluster, at, entries) => {
        const header = { cluster_id: String(cluster), revision: String(at) };
        const responses = entries.map((one) => ({
          response_range: { header, kvs: [kvOf(one)], count: '1' },
        }));
        const response = method('KV', 'Txn').responseSerialize({ header, succeeded: false, responses });
        const { found, ...rest } = decodeTxn(response);
        expect(rest).toEqual({ succeeded: false, revision: at });
        expect(plain(found)).toEqual(entries);
        expect(clusterOf(response)).toBe(cluster.toString(16));
      }),
    );
  });

  it('of a watch', async () => {
    const events = fc.array(fc.tuple(keyValue, fc.boolean()), { maxLength: 5 });
    await fc.assert(
      fc.property(events, fc.boolean(), fc.boolean(), revision, key, (all, created, canceled, at, reason) => {
        const response = method('Watch', 'Watch').responseSerialize({
          created,
          canceled,
          compact_revision: String(at),
          cancel_reason: reason,
          events: all.map(([entry, isDeletion]) => ({
            type: isDeletion ? 'Delete' : 'Put',
            kv: kvOf(entry),
          })),
        });
        const { events: decoded, ...rest } = decodeWatchResponse(response);
        expect(rest).toEqual({ created, canceled, compactRevision: at, cancelReason: reason });
        expect(plain(decoded)).toEqual(
          all.map(([entry, isDeletion]) => ({ ...entry, value: isDeletion ? undefined : entry.value })),
        );
      }),
    );
  });

  it('of a new lease and of a member', async () => {
    await fc.assert(
      fc.property(lease, key, id, id, (ID, error, member, leader) => {
        const grant = method('Lease', 'LeaseGrant').responseSerialize({ ID, TTL: '5', error });
        expect(decodeLeaseGrant(grant)).toEqual({ lease: ID, error });
        const header = { cluster_id: '7', member_id: String(member) };
        const status = method('Maintenance', 'Status').responseSerialize({ header, leader: String(leader) });
        expect(decodeMember(status)).toEqual({ cluster: '7', id: member, leader, isLearner: false });
      }),
    );
  });

  it('that are not messages end in a WireError, never in anything else', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (any) => {
        for (const decode of [decodeTxn, decodeWatchResponse, decodeLeaseGrant, decodeMember, clusterOf]) {
          try {
            decode(any);
          } catch (error) {
            expect(error).toBeInstanceOf(WireError);
          }
        }
      }),
      { numRuns: 2_000 },
    );
  });
});

describe('messages on a stream', () => {
  it('are found however the stream is cut', async () => {
    const messages = fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 8 });
    await fc.assert(
      fc.property(messages, fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1 }), (sent, cuts) => {
        const stream = Buffer.concat(sent.flatMap((one) => [...grpcPieces(one)]));
        const reader = new GrpcMessages();
        const found: Uint8Array[] = [];
        for (let at = 0, i = 0; at < stream.length; i++) {
          const end = at + cuts[i % cuts.length];
          reader.add(Buffer.from(stream.subarray(at, end)));
          for (let one; (one = reader.next()) !== undefined;) found.push(one);
          at = end;
        }
        // Earlier messages must stay intact when later chunks arrive.
        expect(found.map((one) => Uint8Array.from(one))).toEqual(sent);
      }),
    );
  });

  it('are rejected if they are compressed or too long', () => {
    for (const prefix of [
      [1, 0, 0, 0, 0],
      [0, 255, 0, 0, 0],
    ]) {
      const reader = new GrpcMessages();
      reader.add(Uint8Array.from(prefix));
      expect(() => reader.next()).toThrow(WireError);
    }
  });
});
