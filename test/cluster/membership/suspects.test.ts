import { expect, it } from 'vitest';
import type { Member } from '../../../src/cluster/membership/inputs.ts';
import { Membership } from '../../../src/cluster/membership/membership.ts';
import type { PeerContact } from '../../../src/cluster/peers/peers.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { StallDetector } from '../../../src/platform/stall-detector.ts';

const SWEEP_MS = 100;
const PEER: PeerContact = {
  process: 'a',
  address: 'a:1',
  state: 'waiting',
  detail: '',
  pongDueAt: -Infinity,
  report: undefined,
  heardAt: -Infinity,
  vacated: undefined,
};

function member(id: string, address: string): Member {
  const places = new Set([undefined]);
  return { id, address, places, servingIn: places, isCurrent: true, isLeaving: false, ownsSlots: true };
}

class Front {
  readonly reports: Record<string, string>[] = [];
  now = 0;
  /** When the last frame arrived on the link that process `a` has opened. Undefined without that link. */
  inboundAt: number | undefined;
  private readonly membership: Membership;
  private readonly stalls = new StallDetector();

  constructor(own = {}) {
    this.membership = new Membership({ address: 'own:1', ...own }, [undefined]);
  }

  sweep(links: readonly PeerContact[], afterMs = SWEEP_MS): void {
    const now = (this.now += afterMs);
    const { inboundAt = -Infinity } = this;
    const peers = links.map((link) => ({
      member: member(link.process, link.address),
      link,
      inboundAt,
      reports: [],
    }));
    this.stalls.tick(now);
    const sample = {
      now,
      ranMs: this.stalls.ranMs,
      lagMs: this.stalls.lagMs,
      self: member('own', 'own:1'),
      hasStarted: true,
      peers,
      shards: [],
      view: { lostShard: undefined, unowned: 'none' } as const,
      hasGateways: false,
    };
    const suspects = Object.fromEntries(this.membership.step(sample).suspects);
    if (JSON.stringify(suspects) !== JSON.stringify(this.reports.at(-1) ?? {})) this.reports.push(suspects);
  }

  run(ms: number, contact: PeerContact = PEER): void {
    for (let passed = 0; passed < ms; passed += SWEEP_MS) this.sweep([contact]);
  }
}

it('suspects a process after a second without a message, until the next one arrives', () => {
  const front = new Front();
  front.run(LIMITS.suspectSilenceMs);
  expect(front.reports).toEqual([]);
  front.run(SWEEP_MS);
  expect(front.reports).toEqual([{ a: 'silent' }]);
  front.run(5_000);
  front.sweep([{ ...PEER, heardAt: front.now + 1 }]);
  expect(front.reports).toEqual([{ a: 'silent' }, {}]);
});

it('waits longer with a longer failure timeout', () => {
  const front = new Front({ failureTimeoutMs: 7_000 });
  front.run(5_000);
  expect(front.reports).toEqual([]);
  front.run(SWEEP_MS);
  expect(front.reports).toEqual([{ a: 'silent' }]);
});

it('counts a message on either link as a sign of life', () => {
  const front = new Front();
  for (let round = 0; round < 6; round++) {
    front.run(LIMITS.suspectSilenceMs / 2);
    if (round % 2 === 0) front.inboundAt = front.now + 1;
    else front.sweep([{ ...PEER, heardAt: front.now + 1 }]);
  }
  expect(front.reports).toEqual([]);
});

it('does not count its own stall as the silence of others', () => {
  const front = new Front();
  front.sweep([PEER]);
  for (let stall = 0; stall < 3; stall++) front.sweep([PEER], 60_000);
  expect(front.reports).toEqual([]);
});

it('ignores the silence of a process that it may not connect to', () => {
  const front = new Front();
  front.run(5_000, { ...PEER, state: 'barred' });
  expect(front.reports).toEqual([]);
});

it.each([
  ['connection_refused', { vacated: 'connection_refused' }],
  ['address_reused', { vacated: 'address_reused' }],
  ['restarted', { address: 'own:1', state: 'barred' }],
] as const)('reports %s at once, but not while the process has a link here', (cause, evidence) => {
  const front = new Front();
  front.inboundAt = 0;
  front.run(500, { ...PEER, ...evidence });
  expect(front.reports).toEqual([]);
  front.inboundAt = undefined;
  front.sweep([{ ...PEER, ...evidence }]);
  expect(front.reports).toEqual([{ a: cause }]);
});

it('keeps one suspicion while the evidence varies and the terms end and begin again', () => {
  const front = new Front();
  front.run(2_000);
  front.sweep([{ ...PEER, vacated: 'connection_refused' }]);
  front.run(2_000);
  front.sweep([]);
  front.run(2_000, { ...PEER, vacated: 'address_reused' });
  expect(front.reports).toEqual([{ a: 'silent' }, { a: 'connection_refused' }]);
});

it('remembers only the latest suspects without terms', () => {
  const front = new Front();
  const last = 2 * LIMITS.absentSuspectsMax;
  for (let i = 0; i <= last; i++) front.sweep([{ ...PEER, process: `p${i}`, vacated: 'connection_refused' }]);
  const remembered = Object.keys(front.reports.at(-1)!);
  expect([remembered.length, remembered.at(-1)]).toEqual([LIMITS.absentSuspectsMax + 1, `p${last}`]);
});
