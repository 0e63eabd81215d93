/** Health reports and pings on a link. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { HEALTHY, type Report } from '../../../src/cluster/peers/health-report.ts';
import { FrameReader, reportFrame } from '../../../src/cluster/peers/frame.ts';
import { Pings } from '../../../src/cluster/peers/pings.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Op } from '../../../src/platform/op.ts';
import { Pair } from './rig.ts';

const TROUBLE: Report = {
  ...HEALTHY,
  seq: 1,
  peers: new Map([['c', 'down']]),
  shards: new Map([['ü', 'slow']]),
};

function received({ sender, owner }: Pair): (Report | undefined)[] {
  return [sender.peers.contacts()[0].report, owner.peers.openSocketOf('a')!.report];
}

test('reports travel both ways on one link, once for each change and each connection', () => {
  const pair = Pair.up();
  for (const report of [HEALTHY, TROUBLE]) {
    pair.sender.report = pair.owner.report = report;
    pair.pass(2 * LIMITS.peerPingMs);
    const first = received(pair);
    expect(first).toEqual([report, report]);
    pair.pass(2_000);
    expect(received(pair).map((one, i) => one === first[i])).toEqual([true, true]);
  }
  pair.cable.cut('connection reset');
  pair.pass(1_000);
  expect(received(pair)).toEqual([TROUBLE, TROUBLE]);
});

test('a version that sends no reports gets none, because it would close the link', () => {
  const pair = Pair.up();
  pair.sender.report = TROUBLE;
  pair.pass(2_000);
  expect(received(pair)).toEqual([undefined, undefined]);
});

test('a report that is cut short or has a control character is rejected', async () => {
  const frame = reportFrame(0, 0, TROUBLE);
  const isValid = (bytes: Uint8Array<ArrayBuffer>): boolean =>
    new FrameReader(16).begin(bytes, new DataView(bytes.buffer), new Op());
  expect(isValid(Uint8Array.from(frame))).toBe(true);
  const property = fc.property(fc.integer({ min: 20, max: frame.length - 1 }), (at) => {
    expect(isValid(Uint8Array.from(frame.subarray(0, at)))).toBe(false);
    expect(isValid(Uint8Array.from(frame).fill(1, at, at + 1))).toBe(false);
  });
  await fc.assert(property);
});

test('the distance to a peer does not make its responses overdue', () => {
  const pings = new Pings(LIMITS.peerPingMs);
  for (const at of [0, 200, 400]) pings.sent(at);
  pings.responded(450);
  pings.responded(900);
  expect(pings.pongDueAt).toBe(850);
});

test('a gateway pings often only while it forwards', () => {
  const pings = new Pings(LIMITS.gatewayPingMs);
  pings.restart(0);
  expect([pings.isDue(LIMITS.gatewayPingMs - 1), pings.isDue(LIMITS.gatewayPingMs)]).toEqual([false, true]);
  pings.hasForwarded = true;
  expect(pings.isDue(LIMITS.peerPingMs)).toBe(true);
});
