/** After a rollback, clients leave out what the server doesn't know. */
import { describe, expect } from 'vitest';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { open, scenario, useServer } from '../stage.ts';
import { isMissing } from '../toolchains.ts';

describe.skipIf(isMissing('RELEASE')).concurrent('a server of the previous release', () => {
  const previous = useServer(async () => ({ program: (await provideRelease(LATEST_RELEASE)).path }));

  scenario('elects and adopts, and gets no default owner that an adopted lock would keep', async (scene) => {
    for (const transport of scene.driver.language === 'TypeScript'
      ? [undefined, 'http' as const]
      : [undefined]) {
      const [client, name] = [
        await open(scene, { urls: [previous().url], transport }),
        `${scene.name}-${transport}`,
      ];
      await client.adopt(await (await client.elect(name)).detach());
      expect(await client.get(name)).toMatchObject({ holders: [{ owner: '' }] });
    }
  });
});
