/**
 * Follows the Dockerfile without Docker: builds from exactly the files that .dockerignore lets through,
 * and serves from exactly those that the last stage copies.
 */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ROOT, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';

const run = promisify(execFile);
const textOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const dockerfile = textOf('Dockerfile');
const COMMIT = '0123abcd';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let image: string;

/** Returns the paths that Docker sends. It understands only a list of exceptions, and fails on other rules. */
function contextPaths(): string[] {
  const [first, ...exceptions] = textOf('.dockerignore').match(/^[^#\n].*$/gm)!;
  expect(first).toBe('*');
  for (const rule of exceptions) expect(rule).toMatch(/^![\w./-]+$/);
  return exceptions.map((rule) => rule.slice(1));
}

/** Replaces `npm ci` and `npm prune`, which need a registry. */
function linkPackages(target: string, withDevelopment: boolean): void {
  const { packages } = JSON.parse(textOf('package-lock.json')) as {
    packages: Record<string, { dev?: true }>;
  };
  for (const [path, { dev }] of Object.entries(packages)) {
    if (path.lastIndexOf('node_modules/') !== 0 || (dev && !withDevelopment)) continue;
    if (!existsSync(join(ROOT, path))) continue;
    mkdirSync(dirname(join(target, path)), { recursive: true });
    symlinkSync(join(ROOT, path), join(target, path));
  }
}

beforeAll(async () => {
  folder = await temporaryFolder();
  const context = join(folder.path, 'context');
  for (const path of contextPaths()) cpSync(join(ROOT, path), join(context, path), { recursive: true });
  linkPackages(context, true);
  const [, argument] = /^ARG (\w+)=\nRUN npm ci/m.exec(dockerfile)!;
  await run('npm', ['run', 'build'], { cwd: context, env: { ...process.env, [argument]: COMMIT } });
  image = join(folder.path, 'image');
  for (const [, from, to] of dockerfile.matchAll(
    /^COPY --from=build \/holdfast\/(\S+) \/holdfast\/(\S+)$/gm,
  )) {
    if (from === 'node_modules') linkPackages(image, false);
    else cpSync(join(context, from), join(image, to), { recursive: true });
  }
});
afterAll(() => folder.remove());

it('serves, and has a working health check', async () => {
  const server = await startHoldfast({ folder: folder.path, program: image });
  const check = (path: string) =>
    run(process.execPath, [join(image, 'deploy/container/health.js'), path], {
      env: { HOLDFAST_HOST: '0.0.0.0', HOLDFAST_PORT: String(server.port) },
    });
  try {
    expect((await fetch(`${server.url}/console`)).status).toBe(200);
    expect(await (await fetch(`${server.url}/v1/cluster`)).json()).toMatchObject({
      process: { commit: COMMIT },
    });
    const slo = [join(image, 'dist/cli/main.js'), 'slo', '--url', server.url, '--quick', '--processes', '2'];
    expect((await run(process.execPath, slo, { cwd: folder.path })).stdout).toContain('It works.');
    await check('/healthz');
    await check('/readyz');
    await expect(check('/v1/none')).rejects.toMatchObject({ code: 1 });
  } finally {
    await server.stop();
  }
  await expect(check('/healthz')).rejects.toMatchObject({ code: 1 });
});

it('installs uWebSockets.js for its version of Node, and for no other', () => {
  const major = /^FROM node:(\d+)/m.exec(dockerfile)![1];
  const { packages } = JSON.parse(textOf('package-lock.json'));
  for (const arch of ['x64', 'arm64'])
    expect(packages[`node_modules/@uwsjs/linux-${arch}-${major}`]).toBeDefined();
  for (const path of Object.keys(packages).filter((one) => /(@uwsjs|uwebsockets).*\d\d$/.test(one)))
    expect(packages[path].engines?.node, `${path}: run tools/complete-lockfile.js`).toContain(
      `${path.slice(-2)}.`,
    );
});
