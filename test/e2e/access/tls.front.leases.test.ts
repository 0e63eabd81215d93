/** Tests TLS as operators use it: flags, and files that are replaced. */
import { X509Certificate } from 'node:crypto';
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import { Agent, fetch } from 'undici';
import { beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { holdfast } from '../../cli/command.ts';
import { until } from '../../../harness/patience.ts';
import { spawnHoldfast, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { authority, call, fileOf, flags, folder, saveCertificate, servers } from '../certificates.ts';

describe('a process with a certificate', () => {
  let server: HoldfastServer;

  beforeAll(async () => {
    await saveCertificate();
    server = await spawnHoldfast({ folder: folder.path, args: flags() });
    servers.push(server);
    await server.listening();
  });

  test('prints an https address, and serves locks there', async () => {
    expect(server.output).toContain(`holdfast listening on https://127.0.0.1:${server.port}\n`);
    expect((await call(server.port, 'POST', '/v1/locks/a', '{}')).status).toBe(201);
  });

  test('SIGHUP: new connections get the new certificate, open ones stay; a broken file changes nothing', async () => {
    const socket = new WebSocket(`wss://127.0.0.1:${server.port}/v1/ws`, { ca: authority.cert });
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
    const { shown } = await call(server.port, 'GET', '/healthz');
    await saveCertificate();
    server.signal('SIGHUP');
    await until(() => expect(server.output).toContain('certificate reloaded'));
    const after = (await call(server.port, 'GET', '/healthz')).shown;
    expect(after).not.toBe(shown);
    writeFileSync(fileOf('key.pem'), 'none');
    server.signal('SIGHUP');
    await until(() =>
      expect(server.output).toMatch(
        /certificate not reloaded, the old one stays in use: .*key\.pem: there is no/,
      ),
    );
    expect((await call(server.port, 'GET', '/healthz')).shown).toBe(after);
    const response = new Promise((resolve) => socket.once('message', (data) => resolve(String(data))));
    socket.send('{"id":1,"op":"ping"}');
    expect(await response).toBe('{"id":1,"status":200}');
    socket.close();
  });

  test('does not start with a file that it cannot use, and names it', async () => {
    const { code, stderr } = await holdfast(['serve', '--port', '0', ...flags()], folder.path);
    expect(code).toBe(78);
    expect(stderr).toMatch(/^holdfast: .*key\.pem: there is no private key in PEM here.*\n$/);
  });
});

async function signer(): Promise<{ jwks: string; token: string }> {
  const { publicKey, privateKey } = await generateKeyPair('ES256');
  const token = await new SignJWT({ iss: 'test', aud: 'holdfast', sub: 'a' })
    .setProtectedHeader({ alg: 'ES256' })
    .setExpirationTime('1h')
    .sign(privateKey);
  return { jwks: JSON.stringify({ keys: [await exportJWK(publicKey)] }), token };
}

test('loads the certificate, keys and JWKS that the kubelet swaps in, but no half-written file', async () => {
  const [oldSigner, newSigner] = await Promise.all([signer(), signer()]);
  const jwks = fileOf('jwks.json');
  const issuers = [{ issuer: 'test', audience: 'holdfast', jwks, rules: [{ rights: ['read'] }] }];
  writeFileSync(jwks, oldSigner.jwks);
  const mount = async (days: number, appendix = '') => {
    const { cert, key } = await authority.issue(Date.now() - 60_000, Date.now() + days * 86_400_000);
    const { id, hash, key: apiKey } = makeKey();
    const keys = JSON.stringify({ issuers, keys: [{ id, hash, principal: 'a', rights: ['read'] }] });
    mkdirSync(fileOf(`..${days}`));
    for (const [name, text] of Object.entries({ 'tls-cert': cert + appendix, 'tls-key': key, keys }))
      writeFileSync(fileOf(`..${days}/${name}`), text);
    symlinkSync(`..${days}`, fileOf('..next'));
    renameSync(fileOf('..next'), fileOf('..data'));
    return { certificate: new X509Certificate(cert), apiKey };
  };
  const first = await mount(1);
  const args = ['tls-cert', 'tls-key', 'keys'].map((name) => `--${name}=${fileOf(`..data/${name}`)}`);
  const server = await spawnHoldfast({ folder: fileOf('..1'), args });
  servers.push(server);
  await server.listening();
  const dispatcher = new Agent({ connect: { ca: authority.cert } });
  const expectInUse = ({ certificate, apiKey }: typeof first): Promise<void> =>
    until(async () => {
      const headers = { authorization: `Bearer ${apiKey}` };
      const response = await fetch(`https://127.0.0.1:${server.port}/metrics`, { dispatcher, headers });
      expect(await response.text()).toContain(
        `{certificate="server"} ${Date.parse(certificate.validTo) / 1_000}\n`,
      );
      expect((await call(server.port, 'GET', '/healthz')).shown).toBe(certificate.fingerprint256);
    });
  const { apiKey } = await mount(2, `\n${authority.cert.slice(0, 100)}`);
  await until(() => expect(server.output).toMatch(/certificate not reloaded.*incomplete/));
  await expectInUse({ ...first, apiKey });
  const third = await mount(3);
  await expectInUse(third);
  writeFileSync(jwks, newSigner.jwks.slice(0, 50));
  await until(() => expect(server.output).toMatch(/API keys not reloaded.*JWKS/));
  await expectInUse({ ...third, apiKey: oldSigner.token });
  writeFileSync(jwks, newSigner.jwks);
  await expectInUse({ ...third, apiKey: newSigner.token });
  const headers = { authorization: `Bearer ${oldSigner.token}` };
  expect((await fetch(`https://127.0.0.1:${server.port}/metrics`, { dispatcher, headers })).status).toBe(401);
  await dispatcher.close();
});
