/** What an earlier session with the same id has left behind is no loss of the later one. */
import { beforeEach, expect, it } from 'vitest';
import { Kind } from '../../../src/platform/op.ts';
import { CoordinatorProcess } from './coordinator-rig.ts';
import { begin, clock, gate, hold, open, S, TTL_MS } from './session-rig.ts';

beforeEach(() => begin(64));

async function statusOf(kind: number): Promise<number> {
  const { results } = new CoordinatorProcess(gate).session(kind, S);
  await clock.run(30);
  return results[0].status;
}

async function fill(): Promise<void> {
  const process = new CoordinatorProcess(gate);
  for (let i = 0; i < 40; i++) await hold(`lock-${i}`, process);
}

it.each([
  ['was ended', () => statusOf(Kind.sessionEnd)],
  ['has expired with its locks', () => clock.run(TTL_MS + 100)],
])('if that %s, and the home has a new owner', async (_, end) => {
  await open();
  await fill();
  await end();
  await clock.run(2 * gate.requestTimeoutMs + 100);
  await open();
  gate.pretendHandover();
  await fill();
  expect(await statusOf(Kind.sessionRenew)).toBe(200);
  gate.pretendHandover();
  expect(await statusOf(Kind.sessionRenew)).toBe(200);
  expect(gate.claims).toHaveLength(40);
});
