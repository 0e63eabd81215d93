/** Tests the output of `holdfast dns` on real DNS servers and on a simulated Route 53. */
import { execFile } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Supervisor } from '../../src/cli/dev/servers/supervisor.ts';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import {
  dig,
  DNS_ADDRESS,
  provideDns,
  startGdnsd,
  type DnsPrograms,
} from '../../harness/servers/programs/gdnsd.ts';
import { ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { providePython } from '../../harness/servers/programs/python.ts';
import { holdfast } from './command.ts';
import { until } from '../../harness/patience.ts';

const EXAMPLE = join(ROOT, 'deploy/dns');
const SHARDS = join(EXAMPLE, 'shards.yaml');
const NAME = 'locks.example.org';
/** In the order of the example's regions. All are loopback addresses. */
const ADDRESSES = ['127.0.0.11', '127.0.0.12', '127.0.0.13'];
const NETWORKS = ['192.0.2.7/32', '198.51.100.0/25', '203.0.113.128/25'];

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let programs: DnsPrograms;
let regions: Server[] = [];
const servers: Supervisor[] = [];
let ports: number[];

beforeAll(async () => {
  folder = await temporaryFolder();
  programs = await provideDns();
  const [port, ...dnsPorts] = await freePorts(3);
  ports = dnsPorts;
  regions = ADDRESSES.map((address) => {
    const server = createServer((request, response) => {
      response.writeHead(request.url === '/readyz' ? 200 : 404).end();
    });
    return server.listen(port, address);
  });
  const example = await readFile(join(EXAMPLE, 'regions.yaml'), 'utf8');
  const own = example
    .replace('port: 7420', `port: ${port}`)
    .replace('[192.0.2.10]', `[${ADDRESSES[0]}]`)
    .replace('[198.51.100.10]', `[${ADDRESSES[1]}]`)
    .replace('[203.0.113.10, 203.0.113.11]', `[${ADDRESSES[2]}]`);
  const list = join(folder.path, 'regions.yaml');
  await writeFile(list, own);
  for (const dnsPort of ports) {
    const out = join(folder.path, String(dnsPort));
    const args = ['dns', '--format', 'gdnsd', '--shards', SHARDS, '--regions', list, '--out', out];
    expect(await holdfast(args, folder.path)).toEqual({ code: 0, stdout: '', stderr: '' });
    servers.push(await startGdnsd(programs, out, dnsPort));
  }
});

afterAll(async () => {
  await Promise.all(servers.map((server) => server.stop()));
  for (const region of regions) region.close();
  await folder.remove();
});

test('known networks get the nearest region, and other clients are spread by share', async () => {
  expect(await dig(programs, ports[0], NAME, NETWORKS)).toEqual(ADDRESSES);
  const others = Array.from({ length: 2_000 }, (_, i) => `10.${i >> 8}.${i & 255}.0/24`);
  const responses = await dig(programs, ports[0], NAME, others);
  expect(responses).toHaveLength(others.length);
  const shares = ADDRESSES.map((address) => responses.filter((response) => response === address).length / 20);
  for (const [i, share] of [40, 30, 30].entries()) expect(Math.abs(shares[i] - share)).toBeLessThan(5);
});

test('a failed region is removed from the responses, and one DNS server is enough', async () => {
  regions[2].close();
  regions[2].closeAllConnections();
  await until(async () =>
    expect((await dig(programs, ports[1], NAME, [NETWORKS[2]]))[0]).not.toBe(ADDRESSES[2]),
  );
  await servers[0].stop();
  const resolver = new Resolver({ timeout: 500 });
  resolver.setServers(ports.map((port) => `${DNS_ADDRESS}:${port}`));
  const responses = await Promise.all(Array.from({ length: 50 }, () => resolver.resolve4(NAME)));
  expect(new Set(responses.flat())).toEqual(new Set(ADDRESSES.slice(0, 2)));
});

/** `moto` intercepts the requests of the AWS client, so nothing is sent. */
const POST = `
import json, sys, boto3, moto
with moto.mock_aws():
    client = boto3.client('route53', region_name='us-east-1')
    zone = client.create_hosted_zone(Name='${NAME}.', CallerReference='1')['HostedZone']['Id']
    client.change_resource_record_sets(HostedZoneId=zone, ChangeBatch=json.loads(sys.argv[1]))
    print(json.dumps(client.list_resource_record_sets(HostedZoneId=zone)['ResourceRecordSets']))`;

test('Route 53 accepts the latency records', async ({ skip }) => {
  const env = await providePython('moto');
  if (env === undefined) return skip('no pip');
  const args = ['dns', '--format', 'route53', '--shards', SHARDS, '--regions', join(EXAMPLE, 'regions.yaml')];
  const { stdout: batch } = await holdfast(args, folder.path);
  const { stdout } = await promisify(execFile)('python3', ['-c', POST, batch], { env });
  const records = (JSON.parse(stdout) as Record<string, unknown>[]).filter(({ Type }) => Type === 'A');
  expect(records.map(({ Region, HealthCheckId }) => [Region, String(HealthCheckId)[0]])).toEqual([
    ['us-east-1', '1'],
    ['us-west-2', '2'],
    ['eu-west-1', '3'],
  ]);
});

test.each([
  [
    'eu-west: #',
    'eu-north: #',
    /regions is "eu-north"; allowed: those of the shards file: us-east, us-west, eu-west/,
  ],
  ['share: 40', 'share: -1', /regions\.us-east\.share is -1; allowed: an integer 0–1000/],
  ['192.0.2.0/24', '192.0.2.0/33', /networks.* is "192\.0\.2\.0\/33"; allowed: an IPv4 network/],
  ['[192.0.2.10]', '["::1"]', /addresses.* is "::1"; allowed: an IPv4 address/],
])('a list with %s as %s is rejected', async (text, wrong, message) => {
  const list = join(folder.path, 'wrong.yaml');
  const example = (await readFile(join(EXAMPLE, 'regions.yaml'), 'utf8')).replace('eu-west:', 'eu-west: #');
  await writeFile(list, example.replace(text, wrong));
  const args = ['dns', '--format', 'gdnsd', '--shards', SHARDS, '--regions', list];
  expect(await holdfast(args, folder.path)).toMatchObject({
    code: 78,
    stdout: '',
    stderr: expect.stringMatching(message),
  });
});
