import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Supervisor } from '../../../src/cli/dev/servers/supervisor.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();

/** Supervises a shell script that is ready once it has printed "up". */
function supervise(name: string, script: string, command = 'sh'): Supervisor {
  const log = join(folder, name, 'log');
  return new Supervisor({
    name,
    log,
    truncatesLog: true,
    prepare: () => ({ command, args: ['-c', script] }),
    isReady: async () => readFileSync(log, 'utf8').includes('up'),
  });
}

it('kills a server, starts it again, and stops it while it is paused', async () => {
  const server = supervise('sleeper', 'echo up; exec sleep 600');
  await server.start();
  await server.kill();
  expect([await server.ended, server.pid]).toEqual(['SIGKILL', undefined]);
  await server.start();
  expect(server.pid).toBeGreaterThan(0);
  server.pause();
  await server.stop();
  expect(await server.ended).toBe('SIGTERM');
});

it('names the cause when a server ends while starting', async () => {
  await expect(supervise('broken', 'echo port in use >&2; exit 3').start()).rejects.toThrow(
    /^broken ended while starting \(exit 3\)\. Its log .* ends with: port in use$/,
  );
  await expect(supervise('absent', '', 'no-such-program').start()).rejects.toThrow(/no-such-program ENOENT/);
});
