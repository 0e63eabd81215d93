/**
 * Follows docs/guides/installing.md with each package manager. They have their default settings, except for
 * caches of their own and npm's registry.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { VERSION } from '../../src/platform/version.ts';
import { packClient, runIn } from '../client/packed/project.ts';
import { HttpClient } from '../e2e/http.ts';
import { useFolder } from '../folder.ts';
import { until } from '../../harness/patience.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import {
  NEWEST_NPM,
  provideNewBun,
  provideNpm,
  providePnpm,
  provideYarn,
} from '../../harness/servers/programs/npm.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';
import { makeRepository } from './repository.ts';

const SERVER = `holdfast-${VERSION}.tgz`;
const CLIENT = `holdfast-client-${VERSION}.tgz`;
const NAMES_TARBALL = /not built.*holdfast-VERSION\.tgz/;
const PAGE = readFileSync(join(ROOT, 'docs/guides/installing.md'), 'utf8');
const blockOf = (language: string): string => PAGE.split(`\`\`\`${language}\n`)[1].split('```')[0];

const MANAGERS = {
  'npm 12': { provide: () => provideNpm(NEWEST_NPM), add: 'npm install', holdfast: 'npx --no -- holdfast' },
  pnpm: { provide: providePnpm, add: 'pnpm add', holdfast: 'pnpm exec holdfast' },
  'Yarn 1': { provide: () => provideYarn(1), add: 'yarn add', holdfast: 'node_modules/.bin/holdfast' },
  'Yarn 4': { provide: () => provideYarn(4), add: 'yarn add', holdfast: 'yarn run holdfast' },
  Bun: {
    provide: provideNewBun,
    add: 'bun add',
    holdfast: 'bun run holdfast',
  },
};
type Manager = keyof typeof MANAGERS;

const folder = useFolder();
let registry: string;
let repository: string;

beforeAll(async () => {
  registry = spawnSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).stdout.trim();
  await runIn(folder, [process.execPath, join(ROOT, 'tools/pack-server.js'), folder]);
  await packClient(folder);
  repository = await makeRepository(join(folder, 'repository'));
});

/** Creates an application's folder with both tarballs in it. */
async function newProject(manager: Manager) {
  const cwd = mkdtempSync(join(folder, 'project-'));
  for (const name of [SERVER, CLIENT]) copyFileSync(join(folder, name), join(cwd, name));
  writeFileSync(join(cwd, 'package.json'), '{"name":"application","private":true}');
  const cache = join(folder, 'caches', manager.replace(' ', '-'));
  const env = {
    // `npm run` passes on the checkout's settings.
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm|HOLDFAST)_/.test(name))),
    PATH: [await MANAGERS[manager].provide(), dirname(process.execPath), process.env['PATH']].join(delimiter),
    NO_COLOR: '1',
    XDG_CACHE_HOME: cache,
    XDG_DATA_HOME: cache,
    XDG_STATE_HOME: cache,
    BUN_INSTALL_CACHE_DIR: cache,
    npm_config_cache: cache,
    npm_config_registry: registry,
    YARN_NPM_REGISTRY_SERVER: registry,
    YARN_ENABLE_TELEMETRY: '0',
    ...(manager === 'Yarn 1' && { YARN_REGISTRY: registry }),
  };
  const attempt = (command: string) => {
    const { status, stdout, stderr } = spawnSync('sh', ['-c', command], { cwd, env, encoding: 'utf8' });
    return { status, output: stdout + stderr };
  };
  return {
    attempt,
    run(command: string): string {
      const { status, output } = attempt(command);
      expect(status, `${command}\n${output}`).toBe(0);
      return output;
    },
    write: (name: string, text: string) => writeFileSync(join(cwd, name), text),
    addToManifest(fields: object): void {
      const manifest = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8'));
      writeFileSync(join(cwd, 'package.json'), JSON.stringify({ ...manifest, ...fields }));
    },
    async serve(command: string) {
      const [port] = await freePorts(1);
      const url = `http://127.0.0.1:${port}`;
      const script = `${command} serve --port ${port} --audit audit >log 2>&1`;
      const server = spawn('sh', ['-c', script], { cwd, env, detached: true, stdio: 'ignore' });
      const exited = once(server, 'exit');
      onTestFinished(async () => {
        if (server.exitCode === null) process.kill(-server.pid!, 'SIGKILL');
        await exited;
      });
      await until(async () => server.exitCode !== null || (await fetch(`${url}/readyz`)).ok);
      const log = readFileSync(join(cwd, 'log'), 'utf8');
      expect(server.exitCode, log).toBeNull();
      return { url, log };
    },
  };
}

const programFor = (url: string): string => `import { Holdfast } from 'holdfast-client';
  await new Holdfast({ url: '${url}' }).using('client', {}, (lock) => console.log('holds', lock.name));`;

test.for<{ manager: Manager; linker?: string }>([
  { manager: 'npm 12' },
  { manager: 'pnpm' },
  { manager: 'Yarn 1' },
  { manager: 'Yarn 4', linker: 'node-modules' },
  // Plug'n'Play is the default.
  { manager: 'Yarn 4' },
  { manager: 'Bun' },
])('the tarballs work with $manager, linker $linker', async ({ manager, linker }) => {
  const { add, holdfast } = MANAGERS[manager];
  const project = await newProject(manager);
  if (linker !== undefined) project.write('.yarnrc.yml', `nodeLinker: ${linker}\n`);
  project.run(`${add} ./${CLIENT}`);
  if (manager === 'pnpm') project.write('pnpm-workspace.yaml', blockOf('yaml'));
  const first = project.attempt(`${add} ./${SERVER}`);
  if (first.status !== 0) {
    // Only Yarn may fail, and only on a registry that lacks the builds for other platforms.
    expect(`${manager}: ${first.output}`).toMatch(/^Yarn.*@uwsjs(\/|%2f)(darwin|linux|win32)/s);
    project.addToManifest(JSON.parse(blockOf('json')));
    project.run(`${add} ./${SERVER}`);
  }

  const doctor = project.run(`${holdfast} doctor --port 0`);
  const { url, log } = await project.serve(holdfast);
  expect(log).not.toMatch(/WARN|ERROR|"level":"(warn|error)"/);
  expect(log).not.toContain('serving with node:http');
  expect(doctor).toMatch(/^ok +machine\.front/m);
  expect(project.run(`${holdfast} run --url ${url} command -- echo granted`)).toMatch(/^granted$/m);
  expect((await fetch(`${url}/console`)).status).toBe(200);
  project.write('program.mjs', programFor(url));
  const runtime = manager === 'Yarn 4' ? 'yarn node' : 'node';
  expect(project.run(`${runtime} program.mjs`)).toContain('holds client');
});

test("on Bun's own runtime, the start and the doctor say that the server is untested", async () => {
  const project = await newProject('Bun');
  project.run(`bun add ./${SERVER}`);
  const command = `'${(await provideTool('bun')).path}' node_modules/holdfast/dist/cli/main.js`;
  expect(project.run(`${command} doctor --port 0`)).toMatch(/^warn +machine\.front.*on Bun.*untested/m);
  const { url, log } = await project.serve(command);
  expect(log).toMatch(/on Bun.*untested/);
  expect((await new HttpClient(url).acquire('job-1')).status).toBe(201);
});

test("npm 12 builds from a Git URL with the page's flag", async () => {
  const project = await newProject('npm 12');
  const [command] = /^npm install .*REPOSITORY_URL.*$/m.exec(PAGE)!;
  project.run(command.replace('git+$REPOSITORY_URL', repository));
  expect(project.run('npx --no -- holdfast --version')).toContain(VERSION);
});

test.for<[Manager, string]>([
  ['npm 12', '--allow-git=root --ignore-scripts'],
  ['Bun', ''],
])('%s %s skips the build from a Git URL, and the command says so', async ([manager, flags]) => {
  const { add, holdfast } = MANAGERS[manager];
  const project = await newProject(manager);
  project.run(`${add} ${flags} ${repository}`);
  expect(project.attempt(`${holdfast} serve`)).toEqual({
    status: 69,
    output: expect.stringMatching(NAMES_TARBALL),
  });
});

test('Bun fails to install from a Git URL if it may run the build', async () => {
  const project = await newProject('Bun');
  project.addToManifest({ trustedDependencies: ['holdfast'] });
  expect(project.attempt(`bun add ${repository}`)).toEqual({
    status: 1,
    output: expect.stringMatching(NAMES_TARBALL),
  });
});
