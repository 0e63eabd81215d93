/** The checks of deploy/ that need other programs: GNU sed, HAProxy and systemd. */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { works } from '../../../src/cli/dev/programs/provide.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';

const run = promisify(execFile);

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => {
  folder = await temporaryFolder();
});
afterAll(() => folder.remove());

describe('the files of Docker Compose', () => {
  const servicesOf = (name: string): any =>
    parse(readFileSync(join(ROOT, 'deploy', name), 'utf8'), { merge: true }).services;
  const services = { ...servicesOf('compose.observe.yaml'), ...servicesOf('compose.yaml') };

  it('lets Prometheus watch each process', async () => {
    const [script] = services.prometheus.command as string[];
    const [copy, edit] = script.replace('/config', join(ROOT, 'deploy/prometheus')).split(' && ');
    await run('sh', ['-c', `${copy} && ${edit}`], { cwd: folder.path });
    const { scrape_configs: jobs } = parse(readFileSync(join(folder.path, 'prometheus.yml'), 'utf8'));
    const job = jobs.find((one: any) => one.job_name === 'holdfast');
    const ports = ['p0', 'p1', 'p2'].map((name) => services[name].environment.HOLDFAST_PORT);
    expect(job.static_configs[0].targets).toEqual(ports.map((port) => `127.0.0.1:${port}`));
  });

  it.skipIf(haproxyMissing)('gives HAProxy a configuration that it accepts', async () => {
    const [, , script] = services.haproxy.command as string[];
    const [edit] = script.replace('/haproxy.cfg', join(ROOT, 'deploy/haproxy/haproxy.cfg')).split(' && ');
    await run('sh', ['-c', edit], { cwd: folder.path });
    const made = readFileSync(join(folder.path, 'haproxy.cfg'), 'utf8');
    expect(made).toMatch(/^ +bind :7420$/m);
    await run(process.env['HOLDFAST_HAPROXY']!, ['-c', '-f', join(folder.path, 'haproxy.cfg')]);
  });
});

describe('the units of systemd', () => {
  const units = readdirSync(join(ROOT, 'deploy/systemd'));

  it('are valid to systemd', async ({ skip }) => {
    if (!(await works('systemd-analyze', ['--version']))) skip('there is no systemd-analyze');
    for (const unit of units) {
      // systemd checks that the program exists.
      const text = readFileSync(join(ROOT, 'deploy/systemd', unit), 'utf8');
      writeFileSync(
        join(folder.path, unit),
        text.replace(/(?<=^ExecStart=)\/opt\/holdfast(\S+)/m, `"${ROOT}$1"`),
      );
      const { stderr } = await run('systemd-analyze', ['verify', join(folder.path, unit)]);
      expect(stderr).toBe('');
    }
  });
});
