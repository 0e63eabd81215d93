/**
 * `npm run example -- NAME`: starts a server with temporary data on a free port, and runs one example against it.
 * However the example ends, its processes, the server and the data are gone afterwards.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const EXAMPLES = {
  fencing: 'a paused worker loses its lock, and its late write is rejected',
  leader: 'three replicas elect a leader, which is then killed',
  semaphore: 'twenty jobs share three permits, in order',
};
const HOLDFAST = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
const EXIT_USAGE = 64;

/** Your own settings, such as `HOLDFAST_SHARDS`, must not connect the example to a real cluster. */
const env = Object.fromEntries(Object.entries(process.env).filter(([key]) => !key.startsWith('HOLDFAST_')));
/** @type {{ pid: number, exited: Promise<unknown> }[]} */
const started = [];

/**
 * Starts Node in a process group of its own, so that `stopAll` also ends the processes that it forks.
 *
 * @param {string[]} args
 * @param {import('node:child_process').SpawnOptions} options
 * @returns {import('node:child_process').ChildProcess}
 */
function start(args, options) {
  const child = spawn(process.execPath, args, { ...options, detached: true });
  if (child.pid !== undefined) started.push({ pid: child.pid, exited: once(child, 'exit') });
  return child;
}

/** @returns {Promise<void>} */
async function stopAll() {
  for (let next = started.pop(); next !== undefined; next = started.pop()) {
    const { pid, exited } = next;
    try {
      // A paused process reacts to no other signal, and the server's data is not needed again.
      process.kill(-pid, 'SIGKILL');
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'ESRCH') throw error;
    }
    await exited;
  }
}

/**
 * @param {string} name
 * @param {string} data the server's data folder
 * @returns {Promise<number>} the exit code
 */
async function run(name, data) {
  const serve = [HOLDFAST, 'serve', '--port', '0', '--data', data, '--log-level', 'error'];
  const server = start(serve, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const input = /** @type {import('node:stream').Readable} */ (server.stdout);
  /** @type {string | undefined} */
  const url = await new Promise((resolve) => {
    createInterface({ input })
      .on('line', (line) => {
        const listening = /^holdfast listening on (\S+)/.exec(line);
        if (listening) resolve(listening[1]);
        else console.error(line);
      })
      .on('close', () => resolve(undefined));
  });
  if (url === undefined) {
    console.error('The server stopped before it was ready.');
    return 1;
  }

  console.log(`Running examples/${name}.js against a temporary server at ${url}\n`);
  const file = fileURLToPath(new URL(`${name}.js`, import.meta.url));
  const example = start([file], {
    env: { ...env, HOLDFAST_URL: url },
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  const [code] = await once(example, 'exit');
  return code ?? 1;
}

/** @returns {Promise<number>} the exit code that a shell gives for the signal */
function interrupted() {
  return new Promise((resolve) => {
    for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP']))
      process.on(signal, () => resolve(128 + constants.signals[signal]));
  });
}

const [name = '', ...rest] = process.argv.slice(2);
if (!Object.hasOwn(EXAMPLES, name) || rest.length > 0) {
  const list = Object.entries(EXAMPLES).map(([key, what]) => `  ${key.padEnd(10)} ${what}`);
  const usage = `Usage: npm run example -- NAME\n\n${list.join('\n')}`;
  if (name === '--help') console.log(usage);
  else console.error(name === '' ? usage : `There is no example "${[name, ...rest].join(' ')}".\n${usage}`);
  process.exit(name === '--help' ? 0 : EXIT_USAGE);
}
if (!existsSync(new URL('../dist/bundle', import.meta.url))) {
  console.error('Holdfast is not built yet. Run npm ci first.');
  process.exit(1);
}

const interruption = interrupted();
const data = mkdtempSync(join(tmpdir(), 'holdfast-example-'));
try {
  process.exitCode = await Promise.race([run(name, data), interruption]);
} finally {
  await stopAll();
  rmSync(data, { recursive: true, force: true });
}
// After an interruption, `run` must not go on to start the example.
process.exit();
