/** The Python client inside the real servers and pools that run Python programs. */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { Child } from '../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { Holdfast } from '../../src/client/index.ts';
import { type HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { ENV, PYTHON_CLIENT } from './toolchains.ts';
import { until } from '../../harness/patience.ts';

const BIN = dirname(process.env['HOLDFAST_PYTHON_HOSTS'] ?? '');
const APPS = join(ROOT, 'test/conformance/python-hosts');
const PATIENCE = { timeout: 90_000, interval: 100 };
const GUNICORN = 'gunicorn django_site --bind 127.0.0.1:PORT --timeout 120';
const UWSGI = 'uwsgi --module django_site --http-socket 127.0.0.1:PORT --virtualenv VENV --enable-threads';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;
let witness: Holdfast;

interface Host {
  get(path: string): Promise<string>;
  prints(text: string): Promise<void>;
}

/** The host's lock names begin with the id of the test. If it has a PORT, this waits until it serves. */
async function start(line: string, { task, onTestFinished, onTestFailed }: TestContext): Promise<Host> {
  const [port] = await freePorts(1);
  const cwd = join(folder.path, task.id);
  await mkdir(cwd);
  const [program, ...args] = line
    .split(' ')
    .map((word) => word.replace('PORT', `${port}`).replace('VENV', dirname(BIN)));
  const env = {
    ...ENV,
    PYTHONPATH: `${join(PYTHON_CLIENT, 'src')}:${APPS}`,
    PYTHONUNBUFFERED: '1',
    // gunicorn puts its control socket there.
    HOME: cwd,
    XDG_RUNTIME_DIR: cwd,
    LOCKS_URL: server.url.replace('127.0.0.1', 'localhost'),
    LOCK_PREFIX: task.id,
  };
  const child = new Child({ command: join(BIN, program), args, cwd, env, stdio: 'pipe' });
  let output = '';
  for (const stream of [child.process.stdout!, child.process.stderr!])
    stream.on('data', (text) => (output += text));
  onTestFailed(() => console.error(output));
  onTestFinished(async () => {
    // The workers are in the child's process group.
    if (child.isRunning) process.kill(-child.pid!, 'SIGKILL');
    await child.ended;
    expect(output).not.toContain('Traceback');
  });
  const get = async (path: string) => (await fetch(`http://127.0.0.1:${port}/${path}`)).text();
  if (line.includes('PORT')) expect(await until(() => get('ready'), PATIENCE)).toBe('ready');
  return { get, prints: (text) => until(() => expect(output).toContain(text), PATIENCE) };
}

async function untilState(name: string, state: object): Promise<void> {
  await until(async () => expect(await witness.get(name)).toMatchObject(state), PATIENCE);
}

describe.skipIf(process.env['HOLDFAST_PYTHON_HOSTS_MISSING']).concurrent('Python', () => {
  beforeAll(async () => {
    folder = await temporaryFolder();
    server = await startHoldfast({ folder: folder.path });
    witness = new Holdfast({ url: server.url, ttlMs: 600_000, timeoutMs: 120_000 });
  });

  afterAll(async () => {
    await witness?.close();
    await server?.kill();
    await folder?.remove();
  });

  test.for([
    ['gunicorn', `${GUNICORN} --preload`],
    ['gunicorn with gevent', `${GUNICORN} --worker-class gevent`],
    // Django itself can't be imported before the patch, so the master loads only the client.
    ['gevent, patched after the fork', `${GUNICORN} --worker-class gevent --config python:work`],
    [
      'gevent, patched before the fork',
      `python -m gevent.monkey --module ${GUNICORN} --worker-class gevent --preload`,
    ],
    ['uWSGI', `${UWSGI} --master --processes 2`],
    ['uWSGI with fork hooks', `${UWSGI} --master --py-call-uwsgi-fork-hooks`],
  ])('%s renews a lock, and Django works afterwards', async ([, line], context) => {
    const host = await start(line, context);
    expect(await host.get('work')).toBe('held');
    expect(await host.get('ready')).toBe('ready');
  });

  test("uWSGI's master keeps a lock across its forks, without fork hooks", async (context) => {
    const host = await start(
      `${UWSGI.replace('django_site', 'holding_master')} --master --processes 4`,
      context,
    );
    for (const id of [1, 2, 3, 4]) await host.prints(`worker ${id} has <lost: True>`);
    expect(await host.get('work')).toBe('held');
    expect(await witness.get(`${context.task.id}/master`)).toMatchObject({ held: true });
  });

  test.for([
    ['gevent', `${GUNICORN} --worker-class gevent`],
    ['eventlet', 'python -m eventlet_server PORT'],
  ])(
    'a greenlet of %s that waits for a lock, or for its loss, lets the others run',
    async ([, line], context) => {
      const host = await start(line, context);
      const first = await witness.acquire(`${context.task.id}/leader`);
      const leading = host.get('lead');
      await untilState(first.name, { queueLength: 1 });
      expect(await host.get('ready')).toBe('ready');
      await first.release();
      expect(await host.get('work')).toBe('held');
      await witness.forceRelease(first.name, { reason: 'test' });
      expect(await leading).toBe('lost: True');
    },
  );

  test('FastAPI requests that share a lock object release their own permits', async (context) => {
    const host = await start('uvicorn fastapi_app:app --host 127.0.0.1 --port PORT', context);
    const name = `${context.task.id}/database`;
    const first = host.get('begin/first');
    await untilState(name, { holders: [{}] });
    const second = host.get('begin/second');
    await untilState(name, { holders: [{}, {}] });
    await host.get('end/first');
    await untilState(name, { holders: [{}] });
    await host.get('end/second');
    expect(await Promise.all([first, second])).toEqual(['held', 'held']);
    await untilState(name, { held: false });
  });

  test("Celery renews a lock, and a task's time limit leaves none held", async (context) => {
    const host = await start('celery --app celery_tasks worker --concurrency 2', context);
    await host.prints('work: held');
    await host.prints('churn: released');
  });

  test.for(['fork', 'spawn'])(
    'a pool with %s takes clients and handles, but no locks',
    async (method, context) => {
      const host = await start(`python -m pools ${method}`, context);
      await host.prints('client: held');
      await host.prints('hand the lock over with lock.detach()');
      await host.prints('handle: True');
    },
  );
});
