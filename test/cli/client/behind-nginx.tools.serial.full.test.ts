/** The commands behind an nginx that turns the path of the lock "/backup" into that of "backup". */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { useServer } from '../../client/live/server.ts';
import { useFolder } from '../../folder.ts';
import { nginxMissing, startNginx } from '../../../harness/servers/nginx.ts';
import { holdfast, type Ran } from '../command.ts';

const folder = useFolder();
const live = useServer(['--audit', join(folder, 'audit')]);

test.skipIf(nginxMissing)(
  'each command acts on the lock that it names, or fails',
  async ({ onTestFinished }) => {
    const nginx = await startNginx({ folder, ports: [live.server.port], changesPaths: true });
    onTestFinished(() => nginx.stop());
    const call = (line: string): Promise<Ran> =>
      holdfast(line.split(' '), folder, { HOLDFAST_URL: nginx.url });
    expect(await call('acquire /backup --ttl 1h')).toMatchObject({ code: 0 });
    expect(await call('run /backup --wait 100ms -- true')).toMatchObject({ code: 75 });
    expect(await call('acquire backup --ttl 1h')).toMatchObject({ code: 0 });
    expect((await call('ls /')).stdout).toMatch(/^\/backup\t.*\n$/);
    expect(await call('force-release /backup --reason test')).toMatchObject({ code: 0 });
    expect((await call('ls')).stdout).toMatch(/^backup\t.*\n$/);
    expect(await call('audit history backup')).toMatchObject({ code: 0 });
    const rejected = { code: 64, stdout: '', stderr: expect.stringContaining('changes the path') };
    expect(await call('audit history /backup')).toMatchObject(rejected);
    expect(await call(`audit history /backup --at ${new Date().toISOString()}`)).toMatchObject(rejected);
  },
);
