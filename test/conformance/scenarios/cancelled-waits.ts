/** An admin's cancellation ends a waiting call for good, although the clients retry other ends of a wait. */
import { describe, expect } from 'vitest';
import { HttpClient, lockPath } from '../../e2e/http.ts';
import { scenario, type Scene, stage, untilFree, untilQueued, WAIT } from '../stage.ts';

/** Cancels the wait of `call` for `name`, which the witness holds and keeps. */
async function expectEnded(
  { driver, witness }: Scene,
  name: string,
  call: () => Promise<unknown>,
): Promise<void> {
  const holder = await witness.acquire(name);
  const calling = call();
  calling.catch(() => {});
  await untilQueued(name, 1);
  const body = { owner: driver.defaultOwner, reason: 'a test' };
  const response = await new HttpClient(stage.server.url).call('POST', `${lockPath(name)}/cancel-wait`, {
    body,
  });
  expect(response.body).toMatchObject({ cancelled: 1 });
  await expect(calling).rejects.toMatchObject({ code: 'cancelled_by_admin' });
  const holders = [{ fencingToken: holder.fencingToken }];
  expect(await witness.get(name)).toMatchObject({ holders, queueLength: 0 });
}

describe('a wait that an admin cancels', () => {
  scenario('fails its acquire', (scene) =>
    expectEnded(scene, scene.name, () => scene.client.acquire(scene.name, WAIT)),
  );

  scenario('fails its group, which releases its other locks', async (scene) => {
    const [first, second] = [`${scene.name}/1`, `${scene.name}/2`];
    await expectEnded(scene, second, () => scene.client.acquireAll([first, second], WAIT));
    await untilFree(first);
  });

  scenario('leaves its session and the locks of that session alone', async (scene) => {
    const session = await scene.client.session();
    const kept = await session.acquire(`${scene.name}/kept`);
    await expectEnded(scene, scene.name, () => session.acquire(scene.name, WAIT));
    expect(await scene.client.verify(`${scene.name}/kept`, kept.fencingToken)).toBe(true);
  });

  scenario('fails an election, which has no limit', (scene) =>
    expectEnded(scene, scene.name, () => scene.client.elect(scene.name)),
  );

  scenario('ends a campaign', (scene) =>
    expectEnded(scene, scene.name, async () => (await scene.client.campaign(scene.name)).nextLeadership()),
  );

  scenario('fails the standby of a job', (scene) =>
    expectEnded(scene, scene.name, async () => (await scene.client.once(scene.name, 'monday', WAIT)).ran),
  );
});
