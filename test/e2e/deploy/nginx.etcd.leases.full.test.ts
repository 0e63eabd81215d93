/** The supplied nginx configuration follows the rules for load balancers in docs/operating/proxies.md. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { type Rig, startRig } from '../../api/rig/rig.ts';
import { useFolder } from '../../folder.ts';
import { until } from '../../../harness/patience.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { nginxMissing, startNginx } from '../../../harness/servers/nginx.ts';

const METHODS = ['GET', 'POST', 'PUT', 'DELETE'];
const folder = useFolder();

async function nginxFor(servers: readonly { port: number }[], clusterId = ''): Promise<string> {
  const nginx = await startNginx({ folder, ports: servers.map(({ port }) => port), clusterId });
  onTestFinished(() => nginx.stop());
  return nginx.url;
}

async function scripted(listener: RequestListener): Promise<{ port: number }> {
  const server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return server.address() as AddressInfo;
}

async function rig(process = 1): Promise<Rig> {
  const started = await startRig({ process });
  onTestFinished(() => started.stop());
  return started;
}

function acquire(url: string, fields: object = {}, signal: AbortSignal | null = null): Promise<Response> {
  const headers = { 'content-type': 'application/json' };
  return fetch(`${url}/v1/locks/job`, { method: 'POST', headers, body: JSON.stringify(fields), signal });
}

/** Resolves with "open", or with the error's message. */
function handshake(url: string, handshakeTimeout = 60_000): Promise<string> {
  const socket = new WebSocket(url, { handshakeTimeout });
  onTestFinished(() => socket.terminate());
  return once(socket, 'open').then(() => 'open', String);
}

describe.skipIf(nginxMissing)('nginx', () => {
  test.for(['locks', 'jobs'])('passes the path and the query of %s on unchanged', async (route) => {
    const url = await nginxFor([await scripted((request, response) => response.end(request.url))]);
    for (const name of ['/a', 'a//b/', '../ws', '../peer', '../../readyz', '../../../a', '%2F ?#+;é$1']) {
      const path = `/v1/${route}/${encodeURIComponent(name)}?reason=a%26b+c`;
      expect(await (await fetch(url + path)).text()).toBe(path);
    }
  });

  test('opens no WebSocket but that of clients', async () => {
    const url = await nginxFor([await rig()]);
    expect(await handshake(`${url}/v1/ws`)).toBe('open');
    for (const path of ['/v1/peer', '/v1/peer?a', '//v1/peer', '/v1/%70eer', '/v1/peer%2F..%2Fws'])
      expect(await handshake(url + path)).toContain('404');
  });

  test.for(METHODS)('retries a %s after refused connections and a 503', async (method) => {
    const echo = await scripted((request, response) =>
      request.pipe(response.setHeader('method', request.method!)),
    );
    const stopping = await scripted((_, response) => response.writeHead(503).end());
    const stopped = (await freePorts(2)).map((port) => ({ port }));
    for (const others of [stopped, [stopping]]) {
      const url = await nginxFor([...others, echo]);
      const body = method === 'GET' ? null : '{}';
      const response = await fetch(`${url}/v1/locks/job`, { method, body });
      expect([response.headers.get('method'), await response.text()]).toEqual([method, body ?? '']);
    }
    expect((await fetch(`${await nginxFor(stopped)}/v1/locks/job`, { method })).status).toBe(502);
  });

  test.for(METHODS)('does not retry a %s that may have taken effect', async (method) => {
    const listener = vi.fn<RequestListener>((request, response) => {
      if (request.url!.endsWith('broken')) request.socket.destroy();
      else response.writeHead(504).end('outcome_unknown');
    });
    const url = await nginxFor([await scripted(listener), await scripted(listener)]);
    // These leave an idle connection to each server, for which nginx has retry rules of its own.
    for (const name of ['a', 'b'])
      expect(await (await fetch(`${url}/v1/locks/${name}`, { method })).text()).toBe('outcome_unknown');
    expect((await fetch(`${url}/v1/locks/broken`, { method })).status).toBe(502);
    expect(listener).toHaveBeenCalledTimes(3);
  });

  test('serves the other shards while every process returns 503 for one', async () => {
    const listener: RequestListener = ({ url }, response) =>
      response.writeHead(Number(url!.slice(-3))).end('own');
    const url = await nginxFor([await scripted(listener), await scripted(listener)]);
    for (const status of [503, 503, 503, 200, 503, 200]) {
      const response = await fetch(`${url}/v1/locks/${status}`);
      expect([response.status, await response.text()]).toEqual([status, 'own']);
    }
  });

  test('passes `overloaded` on after one attempt', async () => {
    const rigs = [await rig(1), await rig(2)];
    const attempts = vi.fn(() => true);
    for (const { front } of rigs) vi.spyOn(front.connections, 'full').mockImplementation(attempts);
    const outcomeAt = async (url: string): Promise<unknown[]> => {
      attempts.mockClear();
      const response = await acquire(url);
      const headers = ['retry-after', 'content-type'].map((name) => response.headers.get(name));
      const problem = { ...((await response.json()) as object), detail: '', requestId: '' };
      return [response.status, headers, problem, attempts.mock.calls.length];
    };
    expect(await outcomeAt(await nginxFor(rigs))).toEqual(await outcomeAt(rigs[0].url));
  });

  test('withdraws the wait of a client that disconnects', async () => {
    const server = await rig();
    const url = await nginxFor([server]);
    await acquire(url, { ttlMs: 600_000 });
    const aborter = new AbortController();
    const waiting = acquire(url, { waitMs: 200_000 }, aborter.signal);
    await until(() => server.worker.waiters.length === 1);
    aborter.abort();
    await expect(waiting).rejects.toThrow('aborted');
    await until(() => server.worker.waiters.length === 0);
  });

  test('leads WebSockets past a frozen process, although it has the fewest connections', async () => {
    let isFrozen = false;
    const frozen = await scripted((_, response) => isFrozen || response.writeHead(404).end());
    const url = `${await nginxFor([frozen, await rig()])}/v1/ws`;
    await until(async () => (await handshake(url)) === 'open');
    isFrozen = true;
    for (let i = 0; i < 6; i++) await until(async () => (await handshake(url, 2_000)) === 'open');
  });

  test('lets nothing through to another cluster, and leads a browser to the console', async () => {
    const server = await startHoldfast({ folder });
    onTestFinished(() => server.kill());
    const wrong = await nginxFor([server], '0123456789abcdef');
    const rejection = await acquire(wrong);
    expect(await rejection.json()).toMatchObject({ code: 'wrong_cluster' });
    expect(await handshake(`${wrong}/v1/ws`)).toContain('421');

    // Without an id, a server that has only embedded shards is taken for a stray one.
    const unset = await nginxFor([server]);
    expect(await (await acquire(unset)).json()).toMatchObject({ code: 'wrong_cluster' });
    expect(await handshake(`${unset}/v1/ws`)).toContain('421');

    const right = await nginxFor([server], rejection.headers.get('holdfast-cluster')!);
    expect((await acquire(right)).status).toBe(201);
    expect(await handshake(`${right}/v1/ws`)).toBe('open');
    const page = await fetch(`${right}/`, { headers: { accept: 'text/html' } });
    expect([page.status, page.url]).toEqual([200, `${right}/console`]);
  });
});
