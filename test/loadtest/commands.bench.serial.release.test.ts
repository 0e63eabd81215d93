/** `holdfast load` and `holdfast slo` from dist/, through the supplied nginx, with keys of a namespace. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { until } from '../../harness/patience.ts';
import { PATIENT_SERVER } from '../../harness/servers/failure-timeout.ts';
import { type HoldfastServer, ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import { type Nginx, nginxMissing, startNginx } from '../../harness/servers/nginx.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { useFolder } from '../folder.ts';

const KEYS = { admin: makeKey(), team: makeKey(), limited: makeKey(), small: makeKey() };
const SHORT = '--rate 1000 --seconds 1 --warmup 0 --names 1024 --sockets 2';
const START_MS = 8_000;
const folder = useFolder();
let server: HoldfastServer;
let nginx: Nginx;

function start(command: string, principal: keyof typeof KEYS = 'team', url = nginx.url) {
  const env = { ...process.env, HOLDFAST_URL: url, HOLDFAST_API_KEY: KEYS[principal].key };
  let pid = 0;
  const ended = new Promise<{ code: unknown; output: string }>((resolve) => {
    const args = [join(ROOT, 'dist/cli/main.js'), ...command.split(' ')];
    pid = execFile(process.execPath, args, { env, cwd: folder }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? error?.signal ?? 0, output: stderr + stdout }),
    ).pid!;
  });
  return Object.assign(ended, { pid });
}

async function heldNames(): Promise<string[]> {
  const response = await fetch(`${server.url}/v1/locks`, {
    headers: { authorization: `Bearer ${KEYS.admin.key}` },
  });
  return ((await response.json()) as { locks: { name: string }[] }).locks.map(({ name }) => name);
}

const ended = (code: number, pattern: RegExp) => ({ code, output: expect.stringMatching(pattern) });
const read = (path: string): string => readFileSync(join(folder, path), 'utf8');

describe.skipIf(nginxMissing)('behind nginx', () => {
  beforeAll(async () => {
    const keys = Object.entries(KEYS).map(([principal, { id, hash }]) => ({
      ...{ id, hash, principal, namespace: 'tenant' },
      ...(principal === 'admin' ? { rights: ['admin'] } : { rights: ['lock'], prefixes: ['zoë/'] }),
    }));
    const limits = [
      { principal: 'limited', requestsPerSecond: 20 },
      { principal: 'small', locks: 10 },
    ];
    writeFileSync(join(folder, 'keys.yaml'), JSON.stringify({ keys, limits }));
    server = await startHoldfast({
      folder,
      args: ['--keys', join(folder, 'keys.yaml')],
      apiKey: KEYS.admin.key,
      env: PATIENT_SERVER,
    });
    const clusterId = (await fetch(`${server.url}/readyz`)).headers.get('holdfast-cluster')!;
    nginx = await startNginx({ folder, ports: [server.port], clusterId });
  });
  afterAll(() => Promise.all([nginx?.stop(), server?.kill()]));
  afterEach(async () => expect(await heldNames()).toEqual([]));

  test.each(['binary', 'json', 'http'])("load over %s stays within the key's prefix", async (protocol) => {
    expect(await start(`load ${SHORT} --protocol ${protocol} --p95 0`)).toEqual(
      ended(0, /^Sending 1,000 ops.*"zoë\/load-.*missed the objective/s),
    );
  });

  test.each(['', 'zoë/'])("a file's names that begin with %j get the key's prefix once", async (prefix) => {
    writeFileSync(join(folder, 'names.txt'), ['a', 'b', 'c'].map((name) => `${prefix}${name}\n`).join(''));
    const flags = '--names-file names.txt --workload get --rate 10 --seconds 1 --warmup 0';
    expect(await start(`load ${flags}`)).toEqual(
      ended(
        0,
        prefix === '' ? /on up to 3 locks from names.txt, with the prefix "zoë\/"/ : /from names.txt\./,
      ),
    );
  });

  test('the diagnosis knows that a server has embedded shards', async () => {
    expect(await start(`load ${SHORT} --p95 0 --json embedded.json`, 'admin')).toMatchObject({ code: 0 });
    expect(JSON.parse(read('embedded.json')).servers.processes).toMatchObject([{ isEmbedded: true }]);
  });

  test('nothing is sent without an address, or with a wrong key, prefix or cluster', async () => {
    expect(await start('slo', 'team', '')).toEqual(ended(64, /--url/));
    expect(await start('load --api-key wrong')).toEqual(ended(77, /^holdfast: .*unauthenticated/));
    expect(await start('slo --prefix other/')).toEqual(ended(77, /must begin with "zoë\/"/));
    expect(await start('load --cluster-id 0123456789abcdef', 'team', server.url)).toEqual(ended(69, /421/));
  });

  test.each([
    ['limited', '--workload acquire-release', /the limit was the rate limit/],
    ['limited', '--workload renew --processes 2', /setup failed: rate_limited/],
    ['small', '--hold 5000 --protocol json', /the limit was the quota/],
    ['small', '--workload get', /setup failed: quota_exceeded/],
  ] as const)('the limit of the key "%s" is named with %s', async (principal, flags, cause) => {
    expect(await start(`load ${SHORT} ${flags}`, principal)).toEqual(ended(1, cause));
  });

  test.each([
    [`load ${SHORT} --workload renew --processes 2`, 'SIGINT', 0],
    [`load ${SHORT} --workload renew --processes 2`, 'SIGKILL', 'SIGKILL'],
    [`load ${SHORT} --workload sessions --clients 50 --rate 40 --hold 20000`, 'SIGHUP', 0],
    ['slo --quick --only reads', 'SIGINT', 130],
  ])('%s leaves no lock after %s', async (command, signal, code) => {
    const running = start(`${command} --seconds 300 --prefix zoë/mine/`);
    await until(async () => (await heldNames()).some((name) => name.startsWith('zoë/mine/')));
    process.kill(running.pid, signal);
    expect(await running).toMatchObject({ code });
  });

  test('a skipped profile is not met', async () => {
    expect(await start('slo --quick --only steady,rollout --out skip')).toEqual(
      ended(1, /steady .* works\nrollout .* skipped\n/),
    );
    expect(read('skip/slo.html')).toContain('it needs its own servers');
    expect(read('skip/slo.html')).toContain('lacks the right');
    expect(read('skip/slo.json')).not.toContain(KEYS.team.key);
  });

  test("the logs of the Kubernetes Job's pods merge into one report", async () => {
    const { spec } = parse(readFileSync(join(ROOT, 'deploy/kubernetes/slo-job.yaml'), 'utf8'));
    const args = spec.template.spec.containers[0].args
      .join(' ')
      .replace('$(START_AT)', Math.ceil((Date.now() + START_MS) / 1000));
    const pods = Array.from({ length: spec.parallelism }, (_, i) =>
      start(`${args} --quick --out pod-${i}`, 'admin'),
    );
    writeFileSync(join(folder, 'pods.log'), (await Promise.all(pods)).map(({ output }) => output).join(''));
    // A third of 4,000 ops is ten whole cycles of 128.
    expect(await start('slo --merge pods.log --out all', 'team', '')).toEqual(
      ended(0, /merged from 3 drivers.*steady +3,840 .* works/s),
    );
    expect(JSON.parse(read('all/slo.json')).profiles[0].runs[0].result.servers.processes).toHaveLength(1);
  });

  test('the steps of two drivers merge into one knee', async () => {
    const steps =
      '--profile step --from 1000 --to 2000 --steps 2 --seconds 4 --p95 10000 --achieved 0.1 --warmup 0';
    const together = `--names 8192 --drivers 2 --start-at ${new Date(Date.now() + START_MS).toISOString()}`;
    await Promise.all(
      ['a', 'b'].map((name) => start(`load ${steps} ${together} --json ${name}.json`, 'admin')),
    );
    expect(await start('load --merge a.json b.json')).toEqual(ended(0, /the knee: 2000 ops/));
  });
});
