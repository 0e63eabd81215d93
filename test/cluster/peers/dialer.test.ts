import { Socket } from 'node:net';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ATTEMPT_EVERY_MS, Dialer } from '../../../src/cluster/peers/dialer.ts';
import { LIMITS } from '../../../src/platform/limits.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** The test decides what happens to each socket. */
function dial() {
  const sockets: Socket[] = [];
  const hosts: string[] = [];
  const dialer = new Dialer((_, host) => {
    hosts.push(host);
    sockets.push(new Socket());
    return sockets.at(-1)!;
  });
  const done = vi.fn();
  dialer.dial('peer.example', 7420, done);
  return { dialer, sockets, hosts, done };
}

const destroyed = (sockets: readonly Socket[]): boolean[] => sockets.map((socket) => socket.destroyed);

it('uses the first attempt that connects, and ends the others', () => {
  const { sockets, hosts, done } = dial();
  sockets[0].emit('connectionAttempt', '10.0.0.1');
  vi.advanceTimersByTime(3 * ATTEMPT_EVERY_MS);
  sockets[1].emit('error', new Error('ENETUNREACH'));
  sockets[2].emit('connect');
  vi.advanceTimersByTime(LIMITS.peerSilenceMs);
  expect(done).toHaveBeenCalledOnce();
  expect(done.mock.calls[0][1]).toBe(sockets[2]);
  expect(hosts).toEqual(['peer.example', '10.0.0.1', '10.0.0.1', '10.0.0.1']);
  expect(destroyed(sockets)).toEqual([true, true, false, true]);
});

it('makes no further attempt while the name is looked up', () => {
  const { sockets } = dial();
  vi.advanceTimersByTime(LIMITS.peerSilenceMs);
  expect(sockets).toHaveLength(1);
});

it('fails with the error of the first attempt', () => {
  const { sockets, done } = dial();
  sockets[0].emit('connectionAttempt', '10.0.0.1');
  vi.advanceTimersByTime(ATTEMPT_EVERY_MS);
  sockets[0].emit('error', new Error('ECONNREFUSED'));
  expect(done.mock.calls).toEqual([[new Error('ECONNREFUSED')]]);
  expect([destroyed(sockets), vi.getTimerCount()]).toEqual([[true, true], 0]);
});

it('gives up if the address stays silent', () => {
  const { sockets, done } = dial();
  sockets[0].emit('connectionAttempt', '10.0.0.1');
  vi.advanceTimersByTime(LIMITS.peerSilenceMs);
  expect(sockets).toHaveLength(LIMITS.peerSilenceMs / ATTEMPT_EVERY_MS);
  expect([done.mock.calls, vi.getTimerCount()]).toEqual([[[new Error('no response')]], 0]);
});

it('leaves nothing behind when it is stopped', () => {
  const { dialer, sockets, done } = dial();
  sockets[0].emit('connectionAttempt', '10.0.0.1');
  vi.advanceTimersByTime(ATTEMPT_EVERY_MS);
  dialer.stop();
  expect([destroyed(sockets), vi.getTimerCount(), done.mock.calls]).toEqual([[true, true], 0, []]);
});
