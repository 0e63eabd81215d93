/** Follows the runbook docs/operating/full.md on a server whose memory a leak has filled. */
import { execFile } from 'node:child_process';
import { appendFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { commandsOf, sectionOf } from '../../harness/guide.ts';
import { until } from '../../harness/patience.ts';
import { PATIENT_SERVER } from '../../harness/servers/failure-timeout.ts';
import { ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';

const [FIND, REMOVE] = commandsOf('full', 'Removing a leak');
const [QUOTA] = /(?<=```yaml\n)[^`]+/.exec(sectionOf('full', 'Removing a leak'))!;
const FLAGS = ['--memory-limit', '64MiB', '--workers', '1', '--keys', 'keys.yaml'];

it('an operator finds a leak, stops it and removes its locks', async () => {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  symlinkSync(join(ROOT, 'dist/cli/main.js'), join(folder.path, 'holdfast'));
  const env = { PATH: `${folder.path}:${process.env['PATH']}` };
  const shell = async (script: string): Promise<string> =>
    (await promisify(execFile)('bash', ['-ec', script], { cwd: folder.path, env })).stdout.trim();
  const admin = await shell('holdfast keys create --file keys.yaml --principal ops --right admin');
  const billing = await shell(
    'holdfast keys create --file keys.yaml --principal billing --right lock --right read',
  );
  const server = await startHoldfast({
    folder: folder.path,
    args: FLAGS,
    apiKey: admin,
    env: PATIENT_SERVER,
  });
  onTestFinished(() => server.kill());
  Object.assign(env, { HOLDFAST_URL: server.url, HOLDFAST_API_KEY: admin });

  const headers = { authorization: `Bearer ${billing}`, 'content-type': 'application/json' };
  let leaked = 0;
  const leak = async (): Promise<unknown> => {
    const claim = {
      op: 'acquire',
      owner: 'billing-7',
      ttlMs: 3_600_000,
      metadata: { note: 'x'.repeat(990) },
    };
    const ops = Array.from({ length: 800 }, () => ({ ...claim, name: crypto.randomUUID() }));
    const response = await fetch(`${server.url}/v1/batch`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ ops }),
    });
    const { results } = (await response.json()) as { results: { status: number }[] };
    leaked += results.filter(({ status }) => status === 201).length;
    return results[0];
  };
  const token = await shell('holdfast acquire healthy --ttl 1h');
  await until(async () =>
    expect(await leak()).toMatchObject({ code: 'overloaded', detail: expect.stringContaining('memory') }),
  );
  await until(() => server.output.includes('memory is nearly full'));
  expect(await (await fetch(`${server.url}/metrics`, { headers })).text()).toMatch(
    /^holdfast_space_full\{resource="memory".* 1$/m,
  );
  expect(await shell(`! holdfast doctor --port ${server.port} ${FLAGS.join(' ')}`)).toMatch(
    /^fail +space\.memory/m,
  );

  expect(await shell(FIND)).toMatch(new RegExp(`^${leaked} billing-7\n`));
  appendFileSync(join(folder.path, 'keys.yaml'), QUOTA);
  await until(async () => expect(await leak()).toMatchObject({ code: 'quota_exceeded' }));
  expect(await shell(REMOVE)).toMatch(
    new RegExp(`^${leaked} claims match.*Nothing was released.*${leaked} of ${leaked} claims released`, 's'),
  );
  await shell(`holdfast acquire new --wait 1m; HOLDFAST_LOCK_TOKEN=${token} holdfast renew healthy`);
});
