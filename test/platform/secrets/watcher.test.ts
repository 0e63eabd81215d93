/** Renewals of secrets, poll by poll. */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ServerSecrets } from '../../../src/api/reload.ts';
import { findBroker } from '../../../src/audit/kafka/connection.ts';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { readRenewableKafka } from '../../../src/platform/config/kafka.ts';
import { readSettings } from '../../../src/platform/config/settings.ts';
import { kafkaSecrets, postgresSecrets, shardSecrets } from '../../../src/platform/secrets/outgoing.ts';
import { SecretWatcher } from '../../../src/platform/secrets/watcher.ts';
import { readAccess } from '../../../src/storage/etcd/grpc/credentials.ts';
import { temporaryFolder } from '../../servers/holdfast.ts';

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
  let presented = '';
  const broker = createServer({ ...first, requestCert: true, rejectUnauthorized: false }, (socket) => {
    presented = socket.getPeerX509Certificate()!.toString();
    socket.once('data', () => socket.destroy());
  });
  await once(broker.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void broker.close());
  const address = `127.0.0.1:${(broker.address() as AddressInfo).port}`;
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
  const postgres = `postgres://${address}/a?sslrootcert=${files.ca}&sslcert=${files.cert}&sslkey=${files.key}`;
  const watcher = new SecretWatcher(
    () => [...kafkaSecrets(kafka), ...shardSecrets(shard), ...postgresSecrets(postgres)],
    log,
  );
  const expectInUse = async (pair: { cert: string }): Promise<void> => {
    await settle(watcher);
    await expect(findBroker(kafka)).rejects.toThrow('no Kafka broker');
    for (const cert of [presented, String(access.certificates().cert)])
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
});
