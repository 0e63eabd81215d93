/** Tests access tokens from a real identity provider (npm `oidc-provider`) that runs in this process. */
import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { exportJWK, generateKeyPair, type JWK } from 'jose';
import { Provider } from 'oidc-provider';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { spawnHoldfast, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { HttpClient } from '../http.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import { useFolder } from '../../folder.ts';

const AUDIENCE = 'urn:holdfast';
const LIFETIME_S = 5;

async function signingKey(kid: string): Promise<JWK> {
  const { privateKey } = await generateKeyPair('ES256', { extractable: true });
  return { ...(await exportJWK(privateKey)), kid, alg: 'ES256', use: 'sig' };
}

/** An identity provider for the client credentials flow. A client's group is derived from its name. */
function provider(issuer: string, key: JWK): Provider {
  const client = (name: string) => ({
    client_id: name,
    client_secret: 'a secret of this test',
    grant_types: ['client_credentials'],
    id_token_signed_response_alg: 'ES256',
    redirect_uris: [],
    response_types: [],
  });
  return new Provider(issuer, {
    clients: ['billing', 'stranger'].map(client),
    jwks: { keys: [key] },
    features: {
      clientCredentials: { enabled: true },
      devInteractions: { enabled: false },
      resourceIndicators: {
        enabled: true,
        defaultResource: () => AUDIENCE,
        getResourceServerInfo: () => ({
          scope: 'locks',
          audience: AUDIENCE,
          accessTokenFormat: 'jwt',
          accessTokenTTL: LIFETIME_S,
          jwt: { sign: { alg: 'ES256' } },
        }),
      },
    },
    extraTokenClaims: (_: unknown, token: { clientId: string }) => ({ groups: [`team-${token.clientId}`] }),
  });
}

describe('a service that trusts an identity provider', () => {
  const folder = useFolder();
  let identities: Server;
  let issuer: string;
  let server: HoldfastServer;

  beforeAll(async () => {
    identities = createServer();
    await new Promise<void>((resolve) => identities.listen(0, '127.0.0.1', resolve));
    issuer = `http://127.0.0.1:${(identities.address() as AddressInfo).port}`;
    identities.on('request', provider(issuer, await signingKey('first')).callback());
    const file = join(folder, 'keys.yaml');
    writeFileSync(
      file,
      `keys: []
issuers:
  - issuer: ${issuer}
    audience: ${AUDIENCE}
    jwks: ${issuer}/jwks
    leewayMs: 0
    principal: program:\${sub}
    rules:
      - claims: { groups: team-billing }
        prefixes: ['\${sub}/']
        rights: [lock]
`,
    );
    server = await spawnHoldfast({ folder, args: ['--keys', file] });
    await server.listening();
  }, PROVISION_MS);

  afterAll(async () => {
    await server?.kill();
    identities.close();
    identities.closeAllConnections();
  });

  async function logIn(client: string): Promise<string> {
    const response = await fetch(`${issuer}/token`, {
      method: 'POST',
      headers: {
        authorization: `Basic ${Buffer.from(`${client}:a+secret+of+this+test`).toString('base64')}`,
      },
      body: new URLSearchParams({ grant_type: 'client_credentials', scope: 'locks' }),
    });
    const body = (await response.json()) as { access_token?: string };
    expect(body, JSON.stringify(body)).toHaveProperty('access_token');
    return body.access_token!;
  }

  test('accepts its tokens over HTTP and WebSocket, according to the rules, until they expire', async () => {
    const token = await logIn('billing');
    const http = new HttpClient(server.url, token);
    expect((await http.acquire('billing/1')).status).toBe(201);
    expect((await http.acquire('other')).status).toBe(403);
    const socket = await JsonSocket.open(server.wsUrl, {
      protocols: ['holdfast.v1.json', `holdfast.bearer.${token}`],
    });
    expect((await socket.ask({ op: 'acquire', name: 'billing/2' })).status).toBe(201);
    expect(await socket.closed).toEqual({ code: 1008 });
    const late = await http.get('billing/1');
    expect([late.status, late.body.detail]).toEqual([401, 'This access token was rejected: it has expired.']);
  });

  test('rejects a token that matches no rule', async () => {
    const { status, body } = await new HttpClient(server.url, await logIn('stranger')).acquire('stranger/1');
    expect([status, body.detail]).toEqual([
      401,
      'This access token was rejected: no rule of the keys file matches its claims.',
    ]);
  });

  test('accepts a new token for existing claims, which belong to the principal', async () => {
    const taken = await new HttpClient(server.url, await logIn('billing')).acquire('billing/kept');
    const again = new HttpClient(server.url, await logIn('billing'));
    expect((await again.release('billing/kept', taken.body.lockToken)).status).toBe(204);
  });

  test('keeps working while the provider is down', async () => {
    const token = await logIn('billing');
    identities.removeAllListeners('request');
    identities.on('request', (_, response) => void response.writeHead(503).end());
    expect((await new HttpClient(server.url, token).acquire('billing/down')).status).toBe(201);
  });
});
