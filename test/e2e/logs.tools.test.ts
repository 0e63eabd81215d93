/**
 * Tests the path of a log line to Elasticsearch. A real Holdfast writes it, a real rsyslog ships it with the
 * configuration in deploy/elk, and this test stands in for Elasticsearch.
 */
import { type ChildProcess } from 'node:child_process';
import { appendFile, mkdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { provideRsyslog, type Rsyslog, startRsyslog } from '../../harness/servers/programs/rsyslog.ts';
import { until } from '../../harness/patience.ts';

const SOON = { timeout: 60_000, interval: 20 };

type Line = Record<string, unknown>;

/** What the stand-in received: pairs of a bulk action and a log line. */
const stored: [Line, Line][] = [];
const elasticsearch = createServer(async (request, response) => {
  let text = '';
  for await (const part of request.setEncoding('utf8')) text += String(part);
  const lines = text.split('\n').filter((line) => line !== '');
  const parsed = lines.map((line) => JSON.parse(line) as Line);
  for (let i = 0; i + 1 < parsed.length; i += 2) stored.push([parsed[i], parsed[i + 1]]);
  const items = parsed.slice(0, parsed.length / 2).map(() => ({ create: { status: 201 } }));
  response.writeHead(200, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ errors: false, items }));
});

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let rsyslog: Rsyslog | undefined;
let shipper: ChildProcess | undefined;
let shipperOutput = '';

beforeAll(async () => {
  folder = await temporaryFolder();
  try {
    rsyslog = await provideRsyslog();
  } catch (error) {
    if (process.env['CI'] === 'true') throw error;
    const why = (error as Error).message;
    process.stderr.write(`\n!! NO RSYSLOG: the test of deploy/elk is SKIPPED. ${why}\n\n`);
  }
});
afterAll(async () => {
  shipper?.kill('SIGKILL');
  elasticsearch.closeAllConnections();
  elasticsearch.close();
  await folder.remove();
});

/** The configuration in deploy/elk, with this test's paths and port. */
async function configure(port: number): Promise<string> {
  const text = await readFile(join(ROOT, 'deploy/elk/rsyslog.conf'), 'utf8');
  const own = text
    .replaceAll('/var/log/holdfast', folder.path)
    .replaceAll('http://127.0.0.1:9200', `http://127.0.0.1:${port}`);
  expect(own).toContain(`file="${folder.path}/holdfast.log"`);
  expect(own).toContain(`server="http://127.0.0.1:${port}"`);
  const path = join(folder.path, 'rsyslog.conf');
  await mkdir(join(folder.path, 'state'));
  await writeFile(path, `global(workDirectory="${folder.path}/state")\n${own}`);
  return path;
}

/** Fields of the template, as `a.b`, with their types. */
function typesOf(properties: Readonly<Record<string, any>>, above = ''): Map<string, string> {
  const types = Object.entries(properties).map(([name, field]): [string, string][] =>
    field.properties === undefined
      ? [[above + name, field.type]]
      : [...typesOf(field.properties, `${above}${name}.`)],
  );
  return new Map(types.flat());
}

/** Whether the value matches the Elasticsearch field type. */
function fits(type: string | undefined, value: unknown): boolean {
  if (type === 'long') return Number.isInteger(value);
  if (type === 'date') return typeof value === 'string' && !Number.isNaN(Date.parse(value));
  if (type === 'flattened') return typeof value === 'object' && value !== null;
  return type !== undefined && typeof value === 'string';
}

test('a line arrives intact, and the index template covers all its fields', async (context) => {
  if (rsyslog === undefined) return context.skip();
  await new Promise<void>((resolve) => elasticsearch.listen(0, '127.0.0.1', resolve));
  const config = await configure((elasticsearch.address() as AddressInfo).port);
  const log = join(folder.path, 'holdfast.log');
  const server = await startHoldfast({ folder: folder.path, args: ['--log', 'ecs'] });
  await server.stop();
  const odd = `Warning: «${'x'.repeat(20_000)}» "\\ 🔒`;
  await appendFile(log, `${server.output}${odd}\n`);
  shipper = startRsyslog(rsyslog, config, join(folder.path, 'pid'));
  killAtExit(shipper);
  for (const out of [shipper.stdout!, shipper.stderr!])
    out.on('data', (text) => (shipperOutput += String(text)));

  const written = server.output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);
  await until(() => expect(stored.length, shipperOutput).toBeGreaterThan(written.length), SOON);
  const lines = stored.map(([, line]) => line);
  expect(lines.slice(0, -1)).toEqual(written);
  expect(written.map(({ message }) => message)).toContain('listening');
  expect(lines.at(-1)).toMatchObject({ message: odd, 'log.level': 'error', 'service.name': 'holdfast' });
  const ids = stored.map(([{ create }]) => (create as Line)['_id']);
  expect(new Set(ids).size).toBe(stored.length);
  // Elasticsearch 8 rejects a `_type`.
  expect(stored[0][0]).toEqual({ create: { _index: 'logs-holdfast-default', _id: ids[0] } });

  // Truncate the file as logrotate does.
  await truncate(log);
  await appendFile(log, 'after the rotation\n');
  await until(() => expect(stored.at(-1)![1]).toMatchObject({ message: 'after the rotation' }), SOON);

  const template = JSON.parse(await readFile(join(ROOT, 'deploy/elk/index-template.json'), 'utf8'));
  const types = typesOf(template.template.mappings.properties);
  const wrong = lines.flatMap((line) =>
    Object.entries(line).filter(([name, value]) => !fits(types.get(name), value)),
  );
  expect(wrong).toEqual([]);
});
