import { expect, it } from 'vitest';
import { Rejections } from '../../src/audit/kafka/rejections.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { Rejected } from '../../src/worker/channel/rejected.ts';
import { opOf } from '../lock/op-words.ts';

it('counts all rejections of a second, and includes a few samples', async () => {
  const rejected = new Rejected();
  const op = opOf({
    kind: 'acquire',
    name: 'team\0deploy',
    token: 'uuid:1',
    principal: 'ci',
    owner: 'web-1',
  });
  for (let i = 0; i < 3 * LIMITS.rejectedSamplesMax; i++) rejected.see(op);
  const sent: string[] = [];
  const rejections = new Rejections('p', async (_, value) => void sent.push(value));
  rejections.add('lock_held', rejected.take()!);
  rejections.add('rate_limited', { count: 7, samples: [] });
  expect(rejected.take()).toBeUndefined();
  await rejections.publish(0);
  await rejections.publish(1);
  expect(sent).toHaveLength(1);
  const value = JSON.parse(sent[0]) as { samples: object[] };
  expect(value).toMatchObject({
    lossy: true,
    process: 'p',
    counts: { lock_held: 3 * LIMITS.rejectedSamplesMax, forbidden: 0, rate_limited: 7 },
  });
  expect(value.samples).toHaveLength(LIMITS.rejectedSamplesMax);
  expect(value.samples[0]).toEqual({
    code: 'lock_held',
    namespace: 'team',
    lock: 'deploy',
    principal: 'ci',
    owner: 'web-1',
  });
});

it('drops what cannot be sent', async () => {
  let tries = 0;
  const rejections = new Rejections('p', async () => {
    tries++;
    throw new Error('no broker');
  });
  for (let i = 0; i < 2; i++) {
    rejections.add('forbidden', { count: 1, samples: [] });
    await rejections.publish(i);
  }
  expect(tries).toBe(2);
});

it.each([
  ['', {}],
  ['team\0', { namespace: 'team' }],
])('leaves the secret id out of the sample of a session op in "%s"', async (name, namespace) => {
  const rejected = new Rejected();
  rejected.see(opOf({ kind: 'sessionOpen', name, session: 'a secret of 22 letters', principal: 'ci' }));
  const sent: string[] = [];
  const rejections = new Rejections('p', async (_, value) => void sent.push(value));
  rejections.add('forbidden', rejected.take()!);
  await rejections.publish(0);
  expect(JSON.parse(sent[0]).samples).toEqual([
    { code: 'forbidden', ...namespace, lock: '', principal: 'ci' },
  ]);
});
