/** Clients have no fallbacks for a server that lacks a call. They name the cause. */
import { describe, expect } from 'vitest';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { open, scenario, useServer } from '../stage.ts';
import { isMissing } from '../toolchains.ts';

const TOO_OLD = { code: 'server_too_old', message: expect.stringContaining('too old') };

describe.skipIf(isMissing('RELEASE')).concurrent('a server of the previous release', () => {
  const previous = useServer(async () => ({ program: (await provideRelease(LATEST_RELEASE)).path }));

  scenario('is too old for once, whose work does not run', async (scene) => {
    const client = await open(scene, { urls: [previous().url] });
    await expect((await client.once(scene.name, 'monday')).ran).rejects.toMatchObject(TOO_OLD);
  });

  scenario('is too old for adopt', async (scene) => {
    const client = await open(scene, { urls: [previous().url] });
    const handle = await (await client.acquire(scene.name)).detach();
    await expect(client.adopt(handle)).rejects.toMatchObject(TOO_OLD);
  });
});
