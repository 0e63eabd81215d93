/** Tests the tarball in bundlers and frameworks, with the examples of docs/guides/frameworks.md. */
import { copyFile, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { useFolder } from '../../folder.ts';
import { until } from '../../../harness/patience.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { NEXT_VERSIONS, provideBundlers, provideNext } from '../../../harness/servers/programs/npm.ts';
import { type App, expectExclusion, startApp, writeExamples } from './frameworks-guide.ts';
import { useServer } from '../live/server.ts';
import { installClient, packClient, required, runIn } from './project.ts';

const ALL_WORKED = 'true true true true';
/** The files of a project besides the guide's. */
const FILES = {
  'package.json': '{"type":"module"}',
  'main.js': "import { useEverything } from './bundled.mjs'; useEverything().then(console.log);",
  'inline.config.js': 'export default { ssr: { noExternal: true } };',
  'lib/orders.js': `import { existsSync } from 'node:fs';
    export async function ship(id, { fencingToken }) {
      while (existsSync('stalled')) await new Promise((done) => setTimeout(done, 20));
      return { fencingToken };
    }`,
  'platform.js': `import { createServer } from 'node:http';
    import { handler } from './handler.js';
    createServer(async ({ url }, response) => {
      const event = { pathParameters: { id: url.split('/')[2] } };
      const { statusCode, body } = await handler(event).catch(({ name }) => ({ statusCode: 500, body: name }));
      response.writeHead(statusCode).end(body);
    }).listen(process.env.PORT, process.env.HOST);`,
  // It runs first and has its own copy of the package, so the route gets the errors of that copy.
  'instrumentation.js': "export const register = () => import('./lib/holdfast.js');",
  'app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>;',
  'app/page.js': `import { holdfast } from '../lib/holdfast.js';
    export const dynamic = 'force-dynamic';
    export default async () => holdfast.using('server-component', {}, ({ name }) => <p>{name}</p>);`,
  'app/all/route.js': `import { useEverything } from '../../bundled.mjs';
    export const GET = async () => new Response(await useEverything());`,
  'app/edge/route.js': `import { holdfast } from '../../lib/holdfast.js';
    export const runtime = 'edge';
    export const GET = () => holdfast.using('edge', {}, () => new Response('granted'));`,
};

const live = useServer();
const folder = useFolder();
let tarball: string;

const variables = (): NodeJS.ProcessEnv => ({
  HOLDFAST_URL: live.server.url,
  NEXT_TELEMETRY_DISABLED: '1',
  NODE_ENV: 'production',
});

beforeAll(async () => {
  tarball = await packClient(folder);
});

/** The project finds the packages of `parent`. A link to them would not do for Turbopack. */
async function projectIn(parent: string, { onTestFinished }: TestContext): Promise<string> {
  const project = await mkdtemp(join(parent, 'project-'));
  onTestFinished(() => rm(project, { recursive: true, force: true }));
  await installClient(tarball, project);
  await writeExamples(project, FILES);
  await copyFile(join(import.meta.dirname, 'bundled.mjs'), join(project, 'bundled.mjs'));
  return project;
}

test.for([
  ['esbuild main.js --bundle --platform=node --format=esm --outfile=out.js', 'out.js'],
  ['esbuild main.js --bundle --platform=node --minify --outfile=out.cjs', 'out.cjs'],
  ['rollup main.js -p node-resolve --format es --file out.js', 'out.js'],
  ['rollup main.js -p node-resolve -p commonjs --format cjs --file out.cjs', 'out.cjs'],
  ['vite build --ssr main.js --config inline.config.js', 'dist/main.js'],
  ['vite build --ssr main.js', 'dist/main.js', 'needs its packages'],
])('a bundle works: %s', async ([line, output, needsPackages], context) => {
  const bin = await required(provideBundlers(), context);
  const project = await projectIn(join(bin, '../..'), context);
  const PATH = [bin, join(ROOT, 'node_modules/.bin'), process.env['PATH']].join(':');
  expect(await runIn(project, line.split(' '), { PATH })).not.toMatch(/warning|\(!\)/i);
  if (!needsPackages) await rm(join(project, 'node_modules'), { recursive: true });
  expect(await runIn(project, [process.execPath, output], variables())).toBe(ALL_WORKED);
});

test.for([
  [NEXT_VERSIONS[0], 'build'],
  [NEXT_VERSIONS[0], 'build --turbopack'],
  [NEXT_VERSIONS[1], 'build'],
  [NEXT_VERSIONS[1], 'build --webpack'],
])('Next.js %s works after next %s', async ([version, line], context) => {
  const bin = await required(provideNext(version), context);
  const project = await projectIn(join(bin, '../..'), context);
  const next = join(bin, 'next');
  // With webpack, Next.js 16.5 does not write a manifest that it needs for the edge route.
  const hasEdge = !line.includes('--webpack');
  if (!hasEdge) await rm(join(project, 'app/edge'), { recursive: true });
  expect(await runIn(project, [next, ...line.split(' ')], variables())).not.toContain('holdfast-client');
  const app = await startApp(project, [next, 'start', '--hostname', '127.0.0.1'], variables(), context);
  await expectExclusion(app, live);
  expect(await (await fetch(app.url)).text()).toContain('<p>server-component</p>');
  expect(await (await fetch(`${app.url}/all`)).text()).toBe(ALL_WORKED);
  if (hasEdge) expect(await (await fetch(`${app.url}/edge`)).text()).toBe('granted');
});

describe('with a request that holds its lock', () => {
  /** `finish` lets the request's work end, and returns its response. */
  async function startBusy(
    file: string,
    context: TestContext,
  ): Promise<{ app: App; finish(): Promise<Response> }> {
    const project = await projectIn(folder, context);
    await symlink(join(ROOT, 'node_modules/express'), join(project, 'node_modules/express'));
    const app = await startApp(project, [process.execPath, file], variables(), context);
    await expectExclusion(app, live);
    await writeFile(join(project, 'stalled'), '');
    const responses = [app.ship(7), app.ship(7)];
    // The second acquire has its response after the first.
    const rejected = await Promise.race(responses);
    const finish = async (): Promise<Response> => {
      await rm(join(project, 'stalled'));
      return (await Promise.all(responses)).find((response) => response !== rejected)!;
    };
    return { app, finish };
  }

  test('Express finishes it after SIGTERM', async (context) => {
    const { app, finish } = await startBusy('server.js', context);
    app.child.process.kill('SIGTERM');
    await until(() =>
      app.ship(7).then(
        () => false,
        () => true,
      ),
    );
    expect((await finish()).status).toBe(200);
    await app.child.ended;
    expect(app.child.process.exitCode).toBe(0);
    expect(await live.client().get('order-7')).toMatchObject({ held: false });
  });

  test('a frozen function loses the lock, learns of it, and serves the next request', async (context) => {
    const { app, finish } = await startBusy('platform.js', context);
    app.child.process.kill('SIGSTOP');
    await (await live.client().elect('order-7')).release();
    app.child.process.kill('SIGCONT');
    expect(await (await finish()).text()).toBe('LockLostError');
    expect((await app.ship(7)).status).toBe(200);
  });
});
