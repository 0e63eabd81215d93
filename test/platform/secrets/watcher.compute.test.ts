/** Renewals of secrets, poll by poll. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ServerSecrets } from '../../../src/api/wiring/reload.ts';
import { Database } from '../../../src/audit/archive/postgres/database.ts';
import { findBroker } from '../../../src/audit/kafka/connection.ts';
import { tokenOf } from '../../../src/audit/kafka/token.ts';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import { readRenewableKafka } from '../../../src/platform/config/kafka.ts';
import { readSettings } from '../../../src/platform/config/settings.ts';
import { kafkaSecrets, postgresSecrets, shardSecrets } from '../../../src/platform/secrets/outgoing.ts';
import { SecretWatcher } from '../../../src/platform/secrets/watcher.ts';
import { Traces } from '../../../src/platform/traces/traces.ts';
import { readAccess } from '../../../src/storage/etcd/grpc/credentials.ts';
import { until } from '../../../harness/patience.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';

const now = Date.now();
const authority = await createAuthority(now);
const [first, second] = await Promise.all(
  [1, 2].map((days) => authority.issue(now - 60_000, now + days * 86_400_000)),
);
const expiryOf = ({ cert }: { cert: string }): number => Date.parse(new X509Certificate(cert).validTo);

async function mount() {
  const { path, remove } = await temporaryFolder();
  onTestFinished(remove);
  const files = { ca: `${path}/ca`, cert: `${path}/cert`, key: `${path}/key` };
  writeFileSync(files.ca, authority.cert);
  writeFileSync(files.cert, first.cert);
  writeFileSync(files.key, first.key);
  return { files, log: { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn(), fatal: vi.fn() } };
}

/** Records the certificate of each client, and then disconnects it. */
async function tlsServer() {
  let presented = '';
  const server = createServer({ ...first, requestCert: true, rejectUnauthorized: false }, (socket) => {
    presented = socket.getPeerX509Certificate()?.toString() ?? '';
    socket
      .on('error', () => {})
      .once('data', (bytes: Buffer) => {
        if (bytes.includes('POST /')) socket.end('HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n');
        else socket.destroy();
      });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const presentedBy = async (connect: () => Promise<unknown>): Promise<string> => {
    presented = '';
    await connect();
    // Closing the traces waits only a second for the export.
    await until(() => presented !== '');
    return presented;
  };
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, presentedBy };
}

async function settle(watcher: SecretWatcher): Promise<void> {
  for (let i = 0; i < 3; i++) await watcher.poll();
}

it('loads a file once it has stopped changing, and never reads a pipe', async () => {
  const { files, log } = await mount();
  const loaded: string[] = [];
  const load = (): object => ({ fields: { count: loaded.push(readFileSync(files.key, 'utf8')) } });
  execFileSync('mkfifo', [`${files.key}.pipe`]);
  const watcher = new SecretWatcher(
    () => [files.key, `${files.key}.pipe`].map((name) => ({ name, title: name, paths: [name], load })),
    log,
  );
  for (const text of ['a', 'ab', 'abc']) {
    writeFileSync(files.key, text);
    await watcher.poll();
  }
  await settle(watcher);
  expect(loaded).toEqual(['a', 'abc']);
});

it('loads a change at once when forced, and the next polls leave it alone', async () => {
  const { files, log } = await mount();
  writeFileSync(files.key, 'a'.repeat(16));
  const secrets = new ServerSecrets(readSettings({ 'cluster-key': files.key }, {}), log);
  await settle(secrets.watcher);
  writeFileSync(files.key, 'b'.repeat(17));
  await secrets.watcher.poll(true);
  expect(String(secrets.clusterKey)).toBe('b'.repeat(17));
  log.info.mockClear();
  await settle(secrets.watcher);
  expect(log.info).not.toHaveBeenCalled();
});

it('follows the cluster key, and keeps it while its file is too short', async () => {
  const { files, log } = await mount();
  writeFileSync(files.key, 'a'.repeat(16));
  const secrets = new ServerSecrets(readSettings({ 'cluster-key': files.key }, {}), log);
  for (const text of ['b'.repeat(17), 'c']) {
    writeFileSync(files.key, text);
    await settle(secrets.watcher);
    expect(String(secrets.clusterKey)).toBe('b'.repeat(17));
  }
});

it('presents and reports a renewed client certificate only once its pair is complete', async () => {
  const { files, log } = await mount();
  const { address, presentedBy } = await tlsServer();
  const kafka = readRenewableKafka([address], files.ca, undefined, {
    certPath: files.cert,
    keyPath: files.key,
  });
  const shard = {
    name: 's0',
    engine: 'etcd',
    endpoints: [`https://${address}`],
    weight: 1,
    tls: files,
  } as const;
  const access = readAccess(shard);
  const postgres = `postgres://${address}/a?sslnegotiation=direct&sslrootcert=${files.ca}&sslcert=${files.cert}&sslkey=${files.key}`;
  const database = new Database(postgres);
  const watcher = new SecretWatcher(
    () => [...kafkaSecrets(kafka), ...shardSecrets(shard), ...postgresSecrets(postgres)],
    log,
  );
  const expectInUse = async (pair: { cert: string }): Promise<void> => {
    await settle(watcher);
    const toKafka = await presentedBy(() => expect(findBroker(kafka)).rejects.toThrow('no Kafka broker'));
    const toPostgres = await presentedBy(() => expect(database.borrow()).rejects.toThrow(/terminated|RESET/));
    for (const cert of [toKafka, toPostgres, String(access.certificates().cert)])
      expect(expiryOf({ cert })).toBe(expiryOf(pair));
    expect(watcher.report().map(({ expiries }) => expiries)).toEqual(
      ['kafka', 'shard-s0', 'postgres'].map((name) => ({
        [`${name}-ca`]: expiryOf(authority),
        [`${name}-client`]: expiryOf(pair),
      })),
    );
  };
  await expectInUse(first);
  writeFileSync(files.cert, second.cert);
  await expectInUse(first);
  expect(watcher.report().map(({ failures }) => failures)).toEqual([2, 2, 2]);
  expect(log.error).toHaveBeenCalledTimes(3);
  writeFileSync(files.key, second.key);
  await expectInUse(second);
  const otherType = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
  for (const path of Object.values(files)) {
    const whole = readFileSync(path, 'utf8');
    for (const text of ['', whole.slice(0, 100), otherType, undefined]) {
      if (text === undefined) rmSync(path);
      else writeFileSync(path, text);
      await expectInUse(second);
    }
    writeFileSync(path, whole);
  }
});

it('presents a renewed certificate to the trace collector once its pair is complete', async () => {
  const { files, log } = await mount();
  const { address, presentedBy } = await tlsServer();
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('OTEL_EXPORTER_OTLP_CERTIFICATE', files.ca);
  vi.stubEnv('OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE', files.cert);
  vi.stubEnv('OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY', files.key);
  const settings = readSettings({ traces: `https://${address}` }, {});
  const { watcher } = new ServerSecrets(settings, log);
  const [early, late] = [1, 2].map(() => new Traces(settings.traces!, '1', systemClock, log));
  await settle(watcher);
  for (const [traces, part, pair] of [
    [early, 'cert', first],
    [late, 'key', second],
  ] as const) {
    writeFileSync(files[part], second[part]);
    await settle(watcher);
    traces.begin('')!.end('get', { status: 200, attributes: {} });
    expect(expiryOf({ cert: await presentedBy(() => traces.close()) })).toBe(expiryOf(pair));
    expect(watcher.report()[0].expiries['traces-client']).toBe(expiryOf(pair));
  }
});

it("follows etcd's password and Kafka's token, and keeps them while their file is empty", async () => {
  const { files, log } = await mount();
  const { address } = await tlsServer();
  writeFileSync(files.key, 'one');
  writeFileSync(files.cert, 'mechanism: oauthbearer\ntoken-file: key');
  const kafka = readRenewableKafka([address], undefined, files.cert);
  const auth = { username: 'u', passwordFile: files.key };
  const shard = { name: 's0', engine: 'etcd', endpoints: [`http://${address}`], weight: 1, auth } as const;
  const watcher = new SecretWatcher(() => [...kafkaSecrets(kafka), ...shardSecrets(shard)], log);
  const [access, source] = [readAccess(shard), { file: files.key }];
  for (const text of ['one', '', 'two']) {
    writeFileSync(files.key, text);
    await settle(watcher);
    for (const secret of [access.password(), await tokenOf(source)]) expect(secret).toBe(text || 'one');
  }
  expect(log.error).toHaveBeenCalledTimes(2);
});
