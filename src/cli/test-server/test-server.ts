/**
 * `holdfast test-server`: the real server for the tests of an application. The test process starts it, and sends
 * commands to its standard input. It stores nothing of value, so it ends without the steps of an orderly stop.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isatty } from 'node:tty';
import { readSettings, type Settings } from '../../platform/config/settings.ts';
import { LIMITS } from '../../platform/limits.ts';
import { VERSION } from '../../platform/version.ts';
import { ignoreOutputErrors } from '../exit.ts';
import { respondTo } from './commands.ts';
import { makeTemporaryFolder, removeAtExit } from './folder.ts';
import { Services } from './services.ts';

/** Read before the server's code loads, during which the parent may end. */
const PARENT = process.ppid;
const PARENT_POLL_MS = 250;

export async function runTestServer(): Promise<void> {
  // A static import would split the bundle's file of `holdfast serve` in two.
  const { exit, startTestServer } = await import('../serve.ts');
  const end = (): void => void exit(0);
  ignoreOutputErrors();
  endWithParent(end);
  const folder = makeTemporaryFolder();
  const server = await startTestServer(settingsIn(folder));
  removeAtExit(folder);
  const services = new Services(server);
  print({ version: VERSION, url: server.url });
  for await (const line of linesOf(process.stdin)) print(await respondTo(line, services));
  process.stdout.write('', end);
}

function endWithParent(end: () => void): void {
  // Standard input normally closes with the parent, but a process that it has forked may keep the pipe open.
  setInterval(() => process.ppid === PARENT || end(), PARENT_POLL_MS);
  process.on('SIGTERM', end);
  // Ctrl-C reaches the whole process group. The parent may be a debugger's prompt, or still have tests to clean up.
  process.on('SIGINT', () => isatty(0) && end());
}

/** The environment is ignored, because its settings are meant for a real server. */
function settingsIn(folder: string): Settings {
  const keys = join(folder, 'keys.yaml');
  writeFileSync(keys, 'keys: []\n');
  // A test suite can keep all cores busy, and no other process could take over.
  const patience = { 'failure-timeout': `${LIMITS.failureTimeoutMsMax}ms` };
  return readSettings({ port: '0', data: join(folder, 'data'), keys, ...patience }, {});
}

function print(message: object): void {
  process.stdout.write(`${JSON.stringify(message)}\n`);
}

/** `node:readline` also ends a line at U+2028, which JSON allows in a string. */
async function* linesOf(input: NodeJS.ReadStream): AsyncGenerator<string> {
  let unfinished = '';
  for await (const chunk of input.setEncoding('utf8')) {
    const lines = `${unfinished}${chunk}`.split('\n');
    unfinished = lines.pop()!;
    yield* lines;
  }
}
