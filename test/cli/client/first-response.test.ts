/** How long `holdfast run --once` waits for a server, under fake timers. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { awaitTurn, type TurnFlags } from '../../../src/cli/client/run/turn.ts';
import { explained } from '../../../src/cli/client/service.ts';
import { FakeService } from '../../../src/client/testing/fake-service.ts';

/** Another machine runs the firing. Returns the service, which is down, and how the wait has ended so far. */
async function standBy(flags: Partial<TurnFlags>) {
  vi.useFakeTimers();
  const service = new FakeService();
  onTestFinished(() => service.close().finally(() => vi.useRealTimers()));
  await service.client().acquire('job', { ttlMs: 86_400_000 });
  service.startOutage();
  const ended = vi.fn();
  const { signal } = new AbortController();
  awaitTurn(service.client(), 'job', { ttl: 30_000, once: 'monday', ...flags }, signal, () => {}).then(
    ended,
    (error) => ended(explained(error)),
  );
  return { service, ended };
}

test('it gives up with 69 after a minute without any response', async () => {
  const { ended } = await standBy({});
  await vi.advanceTimersByTimeAsync(59_000);
  expect(ended).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(5_000);
  expect(ended.mock.calls).toMatchObject([[{ exitCode: 69 }]]);
});

test('after one response it waits through any outage', async () => {
  const { service, ended } = await standBy({});
  await vi.advanceTimersByTimeAsync(45_000);
  service.endOutage();
  await vi.advanceTimersByTimeAsync(1_000);
  service.startOutage();
  await vi.advanceTimersByTimeAsync(600_000);
  expect(ended).not.toHaveBeenCalled();
});

test('--wait replaces that minute', async () => {
  const { ended } = await standBy({ wait: 3_600_000 });
  await vi.advanceTimersByTimeAsync(600_000);
  expect(ended).not.toHaveBeenCalled();
});
