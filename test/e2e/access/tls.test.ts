/** Tests TLS as operators use it: flags, and files that are replaced. */
import { writeFileSync } from 'node:fs';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { holdfast } from '../../cli/command.ts';
import { spawnHoldfast, type HoldfastServer } from '../../servers/holdfast.ts';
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
    await vi.waitFor(() => expect(server.output).toContain('certificate reloaded'));
    const after = (await call(server.port, 'GET', '/healthz')).shown;
    expect(after).not.toBe(shown);
    writeFileSync(fileOf('key.pem'), 'none');
    server.signal('SIGHUP');
    await vi.waitFor(() =>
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
