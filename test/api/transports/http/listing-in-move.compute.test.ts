/** Listings on an idle cluster, while slots are on their way to another owner. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { ShedReport } from '../../../../src/api/admission/overload/shed-report.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { call } from '../../rig/calls.ts';
import { type Rig, slotsOf, startRig } from '../../rig/rig.ts';
import { Client, jsonResponses } from '../../rig/sockets.ts';

async function startInMove(requestTimeoutMs: number): Promise<Rig> {
  const rig = await startRig({ requestTimeoutMs });
  onTestFinished(() => rig.stop());
  rig.announce(1, 'lost', slotsOf(1));
  return rig;
}

test('each attempt is a new query, which no worker rejects for its age', async () => {
  const rig = await startInMove(60_000);
  const times: number[] = [];
  rig.worker.onOp = (op) => void (op.kind === Kind.list && times.push(op.receivedAt));
  const listing = call(rig, 'GET', '/v1/locks');
  await until(() => times.length >= 3);
  expect(times[0]).toBeLessThan(times[1]);
  expect(times[1]).toBeLessThan(times[2]);
  rig.announce(1, 'owned', slotsOf(1));
  expect((await listing).status).toBe(200);
});

test.each(['/v1/locks', '/v1/jobs'])('%s counts no overload when all its permits wait', async (path) => {
  const rig = await startInMove(800);
  const count = vi.spyOn(ShedReport.prototype, 'count');
  onTestFinished(() => count.mockRestore());
  const length = LIMITS.expensiveReadsRunningMax + 4;
  const responses = await Promise.all(Array.from({ length }, () => call(rig, 'GET', path)));
  for (const { body } of responses) expect(['moving', 'shard_unavailable']).toContain(body.code);
  expect(count).not.toHaveBeenCalled();
});

test('a listing behind another on its socket gets `moving`', async () => {
  const rig = await startRig({ requestTimeoutMs: 800 });
  onTestFinished(() => rig.stop());
  const socket = await Client.open(rig.url, 'holdfast.v1.json');
  onTestFinished(() => socket.ws.terminate());
  rig.announce(1, 'lost', slotsOf(1));
  socket.ws.send(JSON.stringify([1, 2].map((id) => ({ id, op: 'list' }))));
  expect(await jsonResponses(socket, 2)).toMatchObject([{ code: 'shard_unavailable' }, { code: 'moving' }]);
});
