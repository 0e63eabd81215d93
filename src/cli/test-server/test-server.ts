/**
 * `holdfast test-server`: the real server for the tests of an application. The test process starts it, and sends
 * commands to its standard input. It stores nothing of value, so it ends without the steps of an orderly stop.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isatty } from 'node:tty';
import { serveTests } from '../../main.ts';
import { readSettings, type Settings } from '../../platform/config/settings.ts';
import { LIMITS } from '../../platform/limits.ts';
import { openLog } from '../../platform/log.ts';
import { VERSION } from '../../platform/version.ts';
import { ignoreOutputErrors } from '../exit.ts';
import { exit, EXIT_FAILED } from '../serve.ts';
import { respondTo } from './commands.ts';
import { makeTemporaryFolder, removeAtExit } from './folder.ts';
import { Services } from './services.ts';

const PARENT_POLL_MS = 250;

export async function runTestServer(): Promise<void> {
  ignoreOutputErrors();
  endWithParent();
  const log = openLog('pretty', 'error');
  const failed = (error: unknown): void => {
    log.fatal({ err: error }, 'the test server failed');
    void exit(EXIT_FAILED);
  };
  process.on('uncaughtException', failed);
  const folder = makeTemporaryFolder();
  const server = await serveTests(settingsIn(folder), log, failed);
  removeAtExit(folder);
  const services = new Services(server);
  print({ version: VERSION, url: server.url });
  for await (const line of linesOf(process.stdin)) print(await respondTo(line, services));
  process.stdout.write('', () => void exit(0));
}

function endWithParent(): void {
  // Standard input normally closes with the parent, but a process that it has forked may keep the pipe open.
  const parent = process.ppid;
  setInterval(() => process.ppid === parent || void exit(0), PARENT_POLL_MS);
  process.on('SIGTERM', () => void exit(0));
  // Ctrl-C reaches the whole process group. The parent may be a debugger's prompt, or still have tests to clean up.
  process.on('SIGINT', () => isatty(0) && void exit(0));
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
