/** A firewall silently drops the open connections to a TLS balancer that offers HTTP/2. New ones work. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, test } from 'vitest';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { createAuthority } from '../../../../src/cli/dev/local-authority.ts';
import { useFolder } from '../../../folder.ts';
import { Relay } from '../relay.ts';
import { useServer } from '../server.ts';

const live = useServer();
const folder = useFolder();

const endToEnd = (headers: object) =>
  Object.fromEntries(
    Object.entries(headers).filter(([name]) => !/^(:|connection$|keep-alive$|transfer-encoding$)/.test(name)),
  );

/** Fills its pool with connections, says so, and makes the call when its input ends. */
const programOf = (call: string): string => `
  import { text } from 'node:stream/consumers';
  import { Holdfast } from 'holdfast/client';
  import { http } from 'holdfast/client/http';
  const holdfast = new Holdfast({ url: process.argv[1], transport: http, ttlMs: 600_000, timeoutMs: 60_000 });
  const list = () => holdfast.list({ prefix: 'none/' });
  await holdfast.using('behind-balancer/' + process.pid, {}, async (lock) => {
    await Promise.all([list(), list(), list(), list()]);
    console.log('connected');
    await text(process.stdin);
    await ${call};
  });`;

describe.concurrent('after its connections were dropped', () => {
  test.for(['lock.renew()', 'list()'])(
    '%s gets a new one',
    async (call, { expect, task, onTestFinished }) => {
      const authority = await createAuthority(Date.now());
      const authorityFile = join(folder, `${task.id}.pem`);
      writeFileSync(authorityFile, authority.cert);
      const balancer = createSecureServer(
        { ...(await authority.issue()), allowHTTP1: true },
        (near, response) => {
          const options = { method: near.method, headers: endToEnd(near.headers), agent: false };
          const far = request(live.server.url + near.url, options, (reply) =>
            reply.pipe(response.writeHead(reply.statusCode!, endToEnd(reply.headers))),
          );
          near.pipe(far.on('error', () => response.destroy()));
        },
      );
      await once(balancer.listen(0, '127.0.0.1'), 'listening');
      const firewall = await Relay.start((balancer.address() as AddressInfo).port);
      const args = ['--input-type=module', '--eval', programOf(call), firewall.url.replace('http', 'https')];
      const env = { ...process.env, NODE_EXTRA_CA_CERTS: authorityFile };
      const program = promisify(execFile)(process.execPath, args, { cwd: ROOT, env });
      onTestFinished(() => {
        program.child.kill();
        firewall.stop();
        balancer.close();
      });
      await Promise.race([once(program.child.stdout!, 'data'), program]);
      firewall.forget();
      program.child.stdin!.end();
      expect(await program).toMatchObject({ stdout: 'connected\n' });
    },
  );
});
