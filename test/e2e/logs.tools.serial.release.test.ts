/** A real Holdfast writes log lines, and a real rsyslog ships them to a real Elasticsearch, as logs.md describes. */
import { execFileSync } from 'node:child_process';
import { appendFile, chmod, mkdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { commandsOf } from '../../harness/guide.ts';
import { until } from '../../harness/patience.ts';
import { ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import { provideElasticsearch, startElasticsearch } from '../../harness/servers/programs/elasticsearch.ts';
import { provideRsyslog, type Rsyslog, startRsyslog } from '../../harness/servers/programs/rsyslog.ts';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { required } from '../client/packed/project.ts';
import { useFolder } from '../folder.ts';

const STREAM = 'logs-holdfast-default';
const SOON = { timeout: 120_000, interval: 200 };
const isRoot = process.getuid?.() === 0;
const folder = useFolder();
const logs = join(folder, 'logs');
const log = join(logs, 'holdfast.log');
let url: string;

const shipped = (name: string) => readFile(join(ROOT, 'deploy/elk', name), 'utf8');
/** With the unit's UMask. */
const write = (text: string) => appendFile(log, text, { mode: 0o600 });

async function request(method: string, path: string, body?: object): Promise<any> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${url}/${path}`, {
    method,
    ...(body && { headers, body: JSON.stringify(body) }),
  });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

async function stored(query = '*'): Promise<any[]> {
  await request('POST', `${STREAM}/_refresh`);
  const { hits } = await request('GET', `${STREAM}/_search?size=100&q=${query}`);
  return hits.hits.map((hit: any) => hit['_source']);
}

/** Leaves out what this build lacks. A field without a mapping becomes an error. */
async function installTemplate(): Promise<void> {
  const text = await shipped('index-template.json');
  const index = JSON.parse(text.replaceAll(/match_only_text|wildcard/g, 'text'));
  delete index.template.settings['index.lifecycle.name'];
  index.template.mappings.dynamic = 'strict';
  await request('PUT', '_index_template/holdfast-logs', index);
}

/** As root, rsyslog drops its privileges, as it does on Ubuntu. */
async function startShipper(rsyslog: Rsyslog): Promise<void> {
  const localized = (text: string) =>
    text.replaceAll('/var/log/holdfast', logs).replaceAll('http://127.0.0.1:9200', url);
  const steps = commandsOf('logs', 'Shipping to Elasticsearch')[1].match(/(?<=^sudo ).*\/var\/log\/.*/gm)!;
  execFileSync('bash', [
    '-ec',
    localized(steps.join('\n')).replace('-u syslog', isRoot ? '-u nobody' : '-u'),
  ]);
  const [state, config] = [join(folder, 'state'), join(folder, 'rsyslog.conf')];
  await mkdir(state);
  await chmod(state, 0o777);
  const system = `global(workDirectory="${state}")\n${isRoot ? '$PrivDropToUser nobody' : ''}\n`;
  await writeFile(config, system + localized(await shipped('rsyslog.conf')));
  const shipper = startRsyslog(rsyslog, config, join(state, 'pid'));
  killAtExit(shipper);
  shipper.stderr!.pipe(process.stderr);
  onTestFinished(() => void shipper.kill('SIGKILL'));
}

async function expectRetry(cause: string, block: (isOn: boolean) => Promise<unknown>): Promise<void> {
  await block(true);
  await write(`${cause} "one"\n${cause} two\n`);
  const refused = () => readFile(join(logs, 'refused.log'), 'utf8');
  await until(
    async () => expect(await refused()).toMatch(new RegExp(`${cause} two.*${cause}_exception`)),
    SOON,
  );
  await block(false);
  const messages = async () =>
    (await stored(`message:${cause}`)).map(({ message }) => message as string).sort();
  await until(async () => expect(await messages()).toEqual([`${cause} "one"`, `${cause} two`]), SOON);
}

test('each line is stored intact and once, also after a rotation or a 429', async (context) => {
  const rsyslog = await required(provideRsyslog(), context);
  await chmod(folder, 0o755);
  const elasticsearch = await startElasticsearch(await required(provideElasticsearch(), context), folder);
  onTestFinished(() => elasticsearch.stop());
  url = elasticsearch.url;
  await installTemplate();
  await startShipper(rsyslog);

  const server = await startHoldfast({ folder, args: ['--log', 'ecs'] });
  await server.stop();
  const written = server.output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const odd = `Warning: «${'x'.repeat(20_000)}» "\\ 🔒`;
  await write(`${server.output}${odd}\n`);
  await until(async () => expect(await stored()).toHaveLength(written.length + 1), SOON);
  expect(await stored()).toEqual(expect.arrayContaining(written));
  expect(await stored('message:listening')).toHaveLength(1);
  expect(await stored('log.level:error')).toMatchObject([{ message: odd, 'service.name': 'holdfast' }]);

  await truncate(log);
  await write('after the rotation\n');
  await until(async () => expect(await stored('message:rotation')).toHaveLength(1), SOON);

  // A full disk gives 429 for each line, and a full heap for the whole request.
  await expectRetry('cluster_block', (isOn) =>
    request('PUT', `${STREAM}/_settings`, { 'index.blocks.read_only_allow_delete': isOn }),
  );
  await expectRetry('circuit_breaking', (isOn) =>
    request('PUT', '_cluster/settings', {
      persistent: { 'network.breaker.inflight_requests.limit': isOn ? '1b' : null },
    }),
  );
  expect(await stored()).toHaveLength(written.length + 6);
});
