/** Tests TLS with client certificates, users with passwords, and the errors of a full store. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Etcd3 } from 'etcd3';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import type { EtcdStore } from '../../../src/storage/etcd/store.ts';
import { COMMIT_HEADROOM, ShardError } from '../../../src/storage/store.ts';
import type { Commit, CommitResult, Watch, WatchEvent } from '../../../src/storage/store.ts';
import { failureOf } from '../conformance/scene.ts';
import { PROVISION_MS, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import type { EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { until } from '../../../harness/patience.ts';

const value = new TextEncoder().encode('v');

function commitOn(termKey: string, expectedRevision: number, bytes = 100): Commit {
  const buffer = new Uint8Array(COMMIT_HEADROOM + bytes);
  const journalKey = `${termKey.replace('term', 'journal')}/${expectedRevision}`;
  const place = { buffer, entryAt: COMMIT_HEADROOM, entryEnd: buffer.length };
  return { termKey, expectedRevision, termValue: value, journalKey, ...place, changes: [] };
}

/** Uses all connections of a store: that of its calls, and that of a watch. */
async function use(store: EtcdStore): Promise<void> {
  const term = `holdfast/term/${Math.random()}`;
  const { revision } = await store.txn({ compares: [], changes: [{ put: term, value }] });
  let watch: Watch | undefined;
  const seen = new Promise<readonly WatchEvent[]>((resolve) => {
    watch = store.watch(term, `${term}~`, revision, resolve, () => undefined);
  });
  const done = await store.commit(commitOn(term, revision));
  expect(done.succeeded).toBe(true);
  expect(await store.confirm(term)).toBe(done.revision);
  expect((await seen).map((event) => event.modRevision)).toEqual([done.revision]);
  watch?.close();
  expect((await store.status()).version).toMatch(/^3\./);
}

function open(settings: ShardSettings): EtcdStore {
  const store = openEtcdStore(settings);
  onTestFinished(() => store.close());
  return store;
}

function makeCertificates(folder: string): { ca: string; cert: string; key: string } {
  const at = (name: string) => join(folder, name);
  const openssl = (...parameters: string[]) => execFileSync('openssl', parameters, { stdio: 'ignore' });
  const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
  openssl(
    'req',
    '-x509',
    ...newKey,
    '-keyout',
    at('ca.key'),
    '-out',
    at('ca.pem'),
    '-days',
    '2',
    '-subj',
    '/CN=test ca',
  );
  openssl('req', ...newKey, '-keyout', at('key.pem'), '-out', at('csr.pem'), '-subj', '/CN=holdfast');
  writeFileSync(
    at('ext'),
    'subjectAltName=IP:127.0.0.1,DNS:localhost\nextendedKeyUsage=serverAuth,clientAuth\n',
  );
  const signed = ['-CA', at('ca.pem'), '-CAkey', at('ca.key'), '-CAcreateserial', '-extfile', at('ext')];
  openssl('x509', '-req', '-in', at('csr.pem'), '-out', at('cert.pem'), '-days', '2', ...signed);
  return { ca: at('ca.pem'), cert: at('cert.pem'), key: at('key.pem') };
}

describe.skipIf(etcdMissing)('TLS', () => {
  let folder: string;
  let cluster: EtcdCluster;
  let tls: { ca: string; cert: string; key: string };
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-test-tls-'));
    tls = makeCertificates(folder);
    cluster = await startTestEtcd({ tls });
  }, PROVISION_MS);
  afterAll(async () => {
    await cluster?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  it('with a client certificate everything works', async () => {
    await use(open({ ...shardOn(cluster), tls }));
  });

  it('without a client certificate, or with the wrong CA, every call is rejected in time', async () => {
    for (const wrong of [{ ca: tls.ca }, {}]) {
      const store = openEtcdStore({ ...shardOn(cluster), tls: wrong });
      for (const call of [store.commit(commitOn('holdfast/term/x', 1)), store.get('holdfast/term/x')]) {
        const failure = await failureOf(call);
        expect(failure).toMatchObject({ outcome: 'rejected', reason: 'certificate' });
        expect(failure.addresses).toMatchObject([{ address: cluster.endpoints[0], reason: 'certificate' }]);
      }
      await store.close();
    }
  });

  it('renewed certificates are used for the next connection, even if another CA issued them', async () => {
    const store = open({ ...shardOn(cluster), tls });
    await use(store);
    makeCertificates(folder);
    await cluster.members[0].stop();
    await cluster.members[0].start();
    await until(async () => expect(await store.confirm('holdfast/x').catch(String)).toBe(0), {
      timeout: 25_000,
    });
    await use(store);
  });

  it('files with a byte-order mark, CRLF or in UTF-16 are read', async () => {
    const saved = (path: string, encode: (text: string) => Buffer) => {
      writeFileSync(`${path}.saved`, encode(readFileSync(path, 'latin1').replaceAll('\n', '\r\n')));
      return `${path}.saved`;
    };
    const asUtf16 = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le');
    const asUtf8 = (text: string) => Buffer.from(`\ufeff${text}`);
    const files = { ca: saved(tls.ca, asUtf16), cert: saved(tls.cert, asUtf8), key: saved(tls.key, asUtf16) };
    await use(open({ ...shardOn(cluster), tls: files }));
  });

  it('proxy settings in the environment are ignored', async () => {
    let connections = 0;
    const proxy = createServer((socket) => {
      connections++;
      socket.destroy();
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void proxy.close());
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    for (const name of ['grpc_proxy', 'https_proxy', 'http_proxy', 'HTTPS_PROXY']) vi.stubEnv(name, url);
    onTestFinished(() => void vi.unstubAllEnvs());
    await use(open({ ...shardOn(cluster), tls }));
    expect(connections).toBe(0);
  });

  it('a key that does not match its certificate is reported', () => {
    const settings = (files: typeof tls | { ca: string }) => ({ ...shardOn(cluster), tls: files });
    const swapped = settings({ ca: tls.ca, cert: tls.key, key: tls.cert });
    expect(() => openEtcdStore(swapped)).toThrow(/tls\.cert and tls\.key swapped/);
    const other = settings({ ca: tls.ca, cert: tls.cert, key: join(folder, 'ca.key') });
    expect(() => openEtcdStore(other)).toThrow(/tls\.key is not the key of the certificate/);
    const noCa = settings({ ca: tls.key });
    expect(() => openEtcdStore(noCa)).toThrow(/tls\.ca holds no certificate/);
  });

  it('a missing file is a configuration error', () => {
    const settings = { ...shardOn(cluster), tls: { ca: join(folder, 'absent.pem') } };
    expect(() => openEtcdStore(settings)).toThrow(ConfigError);
    expect(() => openEtcdStore(settings)).toThrow(/tls\.ca.*absent\.pem/);
  });
});

/**
 * Uses signed tokens. Unlike the simple tokens of etcd, they also expire after
 * any change of users and roles. They are valid for 2 s.
 */
function shortTokens(folder: string): string {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', {
    modulusLength: 2048,
    privateKeyEncoding: { type: 'pkcs1', format: 'pem' },
    publicKeyEncoding: { type: 'spki', format: 'pem' },
  });
  writeFileSync(join(folder, 'jwt.key'), privateKey);
  writeFileSync(join(folder, 'jwt.pub'), publicKey);
  return `jwt,pub-key=${join(folder, 'jwt.pub')},priv-key=${join(folder, 'jwt.key')},sign-method=RS256,ttl=2s`;
}

describe.skipIf(etcdMissing)('users', () => {
  let folder: string;
  let cluster: EtcdCluster;
  let admin: Etcd3;
  /** A store opened with a user while etcd had no authentication yet. */
  let early: EtcdStore;
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-test-auth-'));
    writeFileSync(join(folder, 'password'), 'open sesame\n');
    writeFileSync(join(folder, 'wrong'), 'open barley\n');
    // A login after an expired token has to fit into the timeout of a commit.
    const cheapLogins = ['bcrypt-cost', '4'] as const;
    cluster = await startTestEtcd({ settings: [['auth-token', shortTokens(folder)], cheapLogins] });
    early = openEtcdStore(as('password'));
    await use(early);
    const [hosts] = cluster.endpoints;
    const first = new Etcd3({ hosts });
    await first.role('root').create();
    await (await first.user('root').create('open sesame')).addRole('root');
    await first.auth.authEnable();
    first.close();
    admin = new Etcd3({ hosts, auth: { username: 'root', password: 'open sesame' } });
  }, PROVISION_MS);
  afterAll(async () => {
    await early?.close();
    admin?.close();
    await cluster?.stop();
    rmSync(folder, { recursive: true, force: true });
  });
  const as = (file: string) => ({
    ...shardOn(cluster),
    auth: { username: 'root', passwordFile: join(folder, file) },
  });

  it('with the password everything works', async () => {
    await use(open(as('password')));
  });

  it('a user that was configured before authentication was switched on is used from then on', async () => {
    await use(early);
  });

  it('a token from before a change of roles is replaced transparently', async () => {
    const store = open(as('password'));
    await use(store);
    await admin.role('another').create();
    await use(store);
    await admin.role('another').delete();
    expect(await store.get('holdfast/absent')).toBeUndefined();
  });

  it('a password that is changed in etcd and then in its file is used without a restart', async () => {
    const file = join(folder, 'changing');
    writeFileSync(file, 'before');
    const user = await admin.user('changing').create('before');
    await user.addRole('root');
    const store = open({ ...shardOn(cluster), auth: { username: 'changing', passwordFile: file } });
    await use(store);
    await admin.user('changing').setPassword('after');
    expect(await failureOf(store.confirm('holdfast/x'))).toMatchObject({ reason: 'wrong_password' });
    expect(await failureOf(store.get('holdfast/x'))).toMatchObject({ reason: 'wrong_password' });
    writeFileSync(file, Buffer.from('\ufeffafter\r\n', 'utf16le'));
    await until(async () => expect(await store.confirm('holdfast/x').catch(String)).toBe(0), {
      timeout: 25_000,
    });
    await use(store);
  });

  it('an expired token is replaced transparently', async () => {
    const store = openEtcdStore(as('password'));
    const term = 'holdfast/term/expiring';
    let { revision } = await store.txn({ compares: [], changes: [{ put: term, value }] });
    revision = (await store.commit(commitOn(term, revision))).revision;
    await new Promise((resolve) => setTimeout(resolve, 2_500));
    revision = (await store.commit(commitOn(term, revision))).revision;
    expect(await store.confirm(term)).toBe(revision);
    expect((await store.get(term))?.modRevision).toBe(revision);
    await store.close();
  });

  it('with a wrong password, no password or no password file, every call is rejected', async () => {
    const cases = [
      [as('wrong'), 'wrong_password'],
      [shardOn(cluster), 'login_required'],
      [as('absent'), 'file'],
    ] as const;
    for (const [settings, reason] of cases) {
      const store = openEtcdStore(settings);
      const refused = { outcome: 'rejected', reason };
      expect(await failureOf(store.commit(commitOn('holdfast/term/x', 1)))).toMatchObject(refused);
      const put = { compares: [], changes: [{ put: 'x', value }] };
      expect(await failureOf(store.txn(put))).toMatchObject(refused);
      const watch = store.watch(
        'a',
        'b',
        0,
        () => undefined,
        () => undefined,
      );
      watch.close();
      await store.close();
    }
  });
});

describe.skipIf(etcdMissing)('a full store', () => {
  it('the commit that crosses the quota succeeds, later commits are rejected, and deletions still work', async () => {
    const cluster = await startTestEtcd({ settings: [['quota-backend-bytes', String(8 * 1024 * 1024)]] });
    onTestFinished(() => cluster.stop());
    const store = openEtcdStore(shardOn(cluster));
    onTestFinished(() => store.close());
    const term = 'holdfast/term/full';
    let { revision } = await store.txn({ compares: [], changes: [{ put: term, value }] });
    const acknowledged: string[] = [];
    for (let seq = 1; ; seq++) {
      const commit = {
        ...commitOn(term, revision, 1_000_000),
        termValue: new TextEncoder().encode(`seq ${seq}`),
      };
      const outcome = await store.commit(commit).catch((error: unknown) => error);
      if (outcome instanceof ShardError) {
        expect([outcome.outcome, outcome.noSpace]).toEqual(['rejected', true]);
        break;
      }
      expect(outcome).toMatchObject({ succeeded: true });
      expect(seq).toBeLessThan(200);
      acknowledged.push(commit.journalKey);
      revision = (outcome as CommitResult).revision;
    }
    expect(await store.confirm(term)).toBe(revision);
    const page = await store.range('holdfast/journal/', 'holdfast/journal0', { limit: 100, keysOnly: true });
    expect(page.entries.map((entry) => entry.key).sort()).toEqual(acknowledged.sort());
    const failure = await failureOf(store.txn({ compares: [], changes: [{ put: 'x', value }] }));
    expect(failure.noSpace).toBe(true);
    await expect(failureOf(store.grantLease(4_000))).resolves.toMatchObject({ noSpace: true });
    const gone = await store.txn({
      compares: [],
      changes: [{ delete: 'holdfast/journal/', upTo: 'holdfast/journal0' }],
    });
    expect(gone.succeeded).toBe(true);
    const status = await store.status();
    expect(status.quotaBytes === 0 || status.quotaBytes === 8 * 1024 * 1024).toBe(true);
    expect(status.noSpace).toBe(true);
  });
});
