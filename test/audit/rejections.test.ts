import { expect, it } from 'vitest';
import { Refusals } from '../../src/audit/kafka/rejections.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { Refused } from '../../src/worker/channel/rejected.ts';
import { opOf } from '../lock/op-words.ts';

it('counts all refusals of a second, and tells a few of them', async () => {
  const refused = new Refused();
  const op = opOf({
    kind: 'acquire',
    name: 'team\0deploy',
    token: 'uuid:1',
    principal: 'ci',
    owner: 'web-1',
  });
  for (let i = 0; i < 3 * LIMITS.refusedSamplesMax; i++) refused.see(op);
  const sent: string[] = [];
  const refusals = new Refusals('p', async (_, value) => void sent.push(value));
  refusals.add('lock_held', refused.take()!);
  refusals.add('rate_limited', { count: 7, samples: [] });
  expect(refused.take()).toBeUndefined();
  await refusals.publish(0);
  await refusals.publish(1);
  expect(sent).toHaveLength(1);
  const value = JSON.parse(sent[0]) as { samples: object[] };
  expect(value).toMatchObject({
    lossy: true,
    process: 'p',
    counts: { lock_held: 3 * LIMITS.refusedSamplesMax, forbidden: 0, rate_limited: 7 },
  });
  expect(value.samples).toHaveLength(LIMITS.refusedSamplesMax);
  expect(value.samples[0]).toEqual({
    code: 'lock_held',
    namespace: 'team',
    lock: 'deploy',
    principal: 'ci',
    owner: 'web-1',
  });
});

it('drops what can not be sent', async () => {
  let tries = 0;
  const refusals = new Refusals('p', async () => {
    tries++;
    throw new Error('no broker');
  });
  for (let i = 0; i < 2; i++) {
    refusals.add('forbidden', { count: 1, samples: [] });
    await refusals.publish(i);
  }
  expect(tries).toBe(2);
});
