/** Uses every entry point and transport, in a bundle that has no node_modules. */
import { Holdfast, LockHeldError } from 'holdfast-client';
import { StaleTokenError } from 'holdfast-client/fence';
import { http } from 'holdfast-client/http';
import Redlock from 'holdfast-client/redlock';
import { FakeService } from 'holdfast-client/testing';

/** @returns {Promise<string>} `true` four times */
export async function useEverything() {
  const url = process.env.HOLDFAST_URL;
  // `ws` has other code for frames of 48 bytes or more.
  const name = 'long/'.repeat(20);
  const results = [new StaleTokenError(name, 1, 2) instanceof StaleTokenError];
  for (const holdfast of [
    new Holdfast({ url }),
    new Holdfast({ url, transport: http }),
    new FakeService().client(),
  ]) {
    await (await new Redlock(holdfast).acquire([name], 30_000)).release();
    await holdfast.using(name, { reentrant: true }, async () => {
      const { locks } = await holdfast.list({ prefix: name });
      results.push(await holdfast.acquire(locks[0].name).catch((error) => error instanceof LockHeldError));
    });
  }
  return results.join(' ');
}
