/**
 * Runs the commands of the pages for beginners in one shell, in their order,
 * against a server of this test.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';

const USUAL_URL = 'http://127.0.0.1:7420';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;

beforeAll(async () => {
  folder = await temporaryFolder();
  server = await startHoldfast({ folder: folder.path });
});
afterAll(async () => {
  await server?.stop();
  await folder.remove();
});

/** Returns the blocks of shell commands. */
function commandsOf(text: string): string {
  return [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map((match) => match[1]).join('');
}

function section(text: string, title: string): string {
  const from = text.indexOf(`\n## ${title}\n`);
  expect(from).toBeGreaterThan(0);
  const end = text.indexOf('\n## ', from + 1);
  return text.slice(from, end < 0 ? undefined : end);
}

/** Turns `# 201 {"name":"a",…,"waitedMs":2…}` into a regular expression; `…` matches anything. */
function expression(line: string): RegExp {
  const [, status, body = ''] = /^# (\d{3}) ?(.*)$/.exec(line)!;
  const parts = body.split('…').map((part) => part.replaceAll(/[[\]{}()*+?.\\^$|]/g, '\\$&'));
  return new RegExp(`^HTTP/1\\.1 ${status} [^]*\r\n\r\n${parts.join('[^]*')}$`);
}

it('returns the responses that the README and the guides show', async () => {
  const readme = readFileSync(join(ROOT, 'README.md'), 'utf8');
  const tour = readFileSync(join(ROOT, 'docs/guides/getting-started.md'), 'utf8');
  const locks = readFileSync(join(ROOT, 'docs/guides/locks.md'), 'utf8');
  const commands = [section(tour, 'The first ten minutes'), section(readme, 'Take a lock'), locks]
    .map(commandsOf)
    .join('');
  const printed = commands.match(/^# \d{3}.*$/gm)!;
  expect(printed).toHaveLength(commands.match(/^curl /gm)!.length);
  const script = `curl() { command curl -s "$@"; printf '\\0'; }\n${commands.replaceAll(USUAL_URL, server.url)}`;
  const { stdout } = await promisify(execFile)('bash', ['-c', script], { cwd: folder.path });
  const responses = stdout.split('\0').slice(0, -1);
  expect(responses).toHaveLength(printed.length);
  for (const [i, line] of printed.entries()) expect(responses[i]).toMatch(expression(line));
});
