/** The examples of docs/guides/frameworks.md, and what all of them must do. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { expect, type TestContext } from 'vitest';
import { Child } from '../../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { until } from '../../../harness/patience.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import type { LiveServer } from '../live/server.ts';

export interface App {
  readonly child: Child;
  readonly url: string;
  ship(id: number): Promise<Response>;
}

/** Writes each example to the file that its first line names, and `others` beside them. */
export async function writeExamples(folder: string, others: Record<string, string>): Promise<void> {
  const page = await readFile(join(ROOT, 'docs/guides/frameworks.md'), 'utf8');
  const examples = [...page.matchAll(/```\w+\n\S+ (\S+)\n(.*?)```/gs)].map((match) => match.slice(1));
  for (const [name, code] of [...examples, ...Object.entries(others)]) {
    await mkdir(dirname(join(folder, name)), { recursive: true });
    await writeFile(join(folder, name), code);
  }
}

/** Resolves when the program serves. Its port is in the variable PORT, and replaces that word in its arguments. */
export async function startApp(
  cwd: string,
  [command, ...words]: readonly string[],
  variables: NodeJS.ProcessEnv,
  { onTestFailed, onTestFinished }: TestContext,
): Promise<App> {
  const PORT = String(...(await freePorts(1)));
  const args = words.map((word) => word.replace('PORT', PORT));
  const env = { ...process.env, ...variables, PORT, HOST: '127.0.0.1' };
  const child = new Child({ command, args, cwd, env, stdio: 'pipe' });
  let output = '';
  for (const stream of [child.process.stdout!, child.process.stderr!])
    stream.on('data', (text) => (output += text));
  onTestFailed(() => console.error(output));
  onTestFinished(async () => {
    if (child.isRunning) process.kill(-child.pid!, 'SIGKILL');
    await child.ended;
  });
  const url = `http://127.0.0.1:${PORT}`;
  await until(() => fetch(`${url}/orders/0`));
  const request = { method: 'POST', headers: { connection: 'close' } };
  return { child, url, ship: (id) => fetch(`${url}/orders/${id}`, request) };
}

export async function expectExclusion(app: App, live: LiveServer): Promise<void> {
  const witness = live.client();
  const earlier = await witness.using('order-12345', {}, async ({ fencingToken }) => {
    expect((await app.ship(12345)).status).toBe(409);
    return fencingToken;
  });
  const { fencingToken } = (await (await app.ship(12345)).json()) as { fencingToken: number };
  expect(fencingToken).toBeGreaterThan(earlier);
  expect(await witness.get('order-12345')).toMatchObject({ held: false });
}
