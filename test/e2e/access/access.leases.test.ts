/**
 * Tests that no caller sees or touches a name that its key does not allow: random
 * requests by random callers over HTTP and both WebSocket protocols. What is allowed is
 * computed here from the keys alone.
 *
 * Each lock is held from the start by an admin of its namespace. Its name and its owner contain a marker, so
 * that any response that reveals the lock is detected, even in cursors and events.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import type { Right } from '../../../src/platform/config/access/rights.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { startHoldfast, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { OPERATIONS } from '../api-document.ts';
import { HttpClient, jobPath, lockPath } from '../http.ts';
import { BinarySocket, JsonSocket } from '../../../harness/sockets.ts';
import { until } from '../../../harness/patience.ts';
import { useFolder } from '../../folder.ts';

const NAMESPACES = ['default', 'n', 'nn'] as const;
const BEGINNINGS = ['', 'a', 'a/', 'ab', 'A', 'b/', '{a}', '{a', 'é', 'n'] as const;
const PREFIXES: readonly (readonly string[] | undefined)[] = [
  undefined,
  ['a'],
  ['a/', 'b/'],
  ['{a}'],
  ['é', 'ab'],
];
const RIGHTS: readonly (readonly Right[])[] = [['read'], ['lock'], ['read', 'lock'], ['operate'], ['admin']];
const FORBIDDEN = 403;
const TOKEN = '11112222-3333-4444-8555-666677778888';

interface Caller {
  readonly key: string;
  /** The caller's entry in the keys file, without its permissions. */
  readonly entry: { readonly id: string; readonly hash: string; readonly principal: string };
  readonly namespace: string;
  readonly prefixes: readonly string[] | undefined;
  readonly rights: readonly Right[];
}

interface Lock {
  readonly namespace: string;
  readonly name: string;
  /** Appears in the owner of the lock's claim and nowhere else. */
  readonly mark: string;
}

function newKey(): Pick<Caller, 'key' | 'entry'> {
  const { key, id, hash } = makeKey();
  return { key, entry: { id, hash, principal: `p-${id}` } };
}

const callers: readonly Caller[] = NAMESPACES.flatMap((namespace) =>
  PREFIXES.flatMap((prefixes) => RIGHTS.map((rights) => ({ ...newKey(), namespace, prefixes, rights }))),
);
const locks: readonly Lock[] = NAMESPACES.flatMap((namespace, n) =>
  BEGINNINGS.map((beginning, i) => ({ namespace, name: `${beginning}~${i}~`, mark: `<${n}.${i}>` })),
);

/** The meaning of the rights, written independently of the service's code. */
const may = {
  see: ({ rights }: Caller) => !rights.includes('operate'),
  take: ({ rights }: Caller) => rights.includes('lock') || rights.includes('admin'),
  force: ({ rights }: Caller) => rights.includes('admin'),
  inspect: ({ rights }: Caller) => rights.some((right) => right !== 'lock'),
  operate: ({ rights }: Caller) => rights.includes('operate'),
  manage: ({ rights, prefixes }: Caller) =>
    rights.includes('admin') && rights.includes('operate') && !prefixes,
  anything: () => true,
};
type May = keyof typeof may;
const hasPrefix = ({ prefixes }: Caller, name: string): boolean =>
  prefixes === undefined || prefixes.some((prefix) => name.startsWith(prefix));
const isAllowed = (caller: Caller, what: May, name: string): boolean =>
  may[what](caller) && hasPrefix(caller, name);

/**
 * Finds markers and names in `text` that the caller must not see. `sent` lists the names that it sent itself.
 */
function leaks(caller: Caller, text: string, sent: readonly string[]): string[] {
  const known = locks.filter((lock) => lock.namespace === caller.namespace && hasPrefix(caller, lock.name));
  const marks = [...text.matchAll(/<\d\.\d>/g)].map(([mark]) => mark);
  const names = [...text.matchAll(/~\d~/g)].map(([end]) => end);
  return [
    ...marks.filter((mark) => !known.some((lock) => lock.mark === mark)),
    ...names.filter((end) => ![...sent, ...known.map(({ name }) => name)].some((name) => name.endsWith(end))),
  ];
}

interface Outcome {
  /** The status for each name. */
  readonly statuses: readonly number[];
  readonly text: string;
}

describe('callers with all combinations of namespaces, prefixes and rights', () => {
  const folder = useFolder();
  let server: HoldfastServer;
  const admins: readonly Caller[] = NAMESPACES.map((namespace) => {
    return { ...newKey(), namespace, prefixes: undefined, rights: ['admin'] };
  });
  const json = new Map<Caller, { socket: JsonSocket; text: string }>();
  const binary = new Map<Caller, { socket: BinarySocket; text: string }>();
  const fencing = new Map<string, number>();

  beforeAll(async () => {
    const keys = [...callers, ...admins].map(({ entry, namespace, prefixes, rights }) => {
      return { ...entry, namespace, ...(prefixes && { prefixes }), rights };
    });
    const file = join(folder, 'keys.yaml');
    writeFileSync(file, JSON.stringify({ keys }));
    server = await startHoldfast({
      folder,
      args: ['--keys', file, '--audit', 'audit'],
      apiKey: admins[0].key,
    });
    for (const { namespace, name, mark } of locks) {
      await adminOf(namespace).call('POST', `${jobPath(name)}/skip`, { body: { key: 'done' } });
      const taken = await adminOf(namespace).acquire(name, {
        owner: mark,
        metadata: { mark },
        lockToken: TOKEN,
        ttlMs: 600_000,
      });
      expect(taken.status).toBe(201);
      fencing.set(mark, taken.body.fencingToken);
    }
    // The lists of busy locks and the audit log must have something to hide.
    for (const { namespace, name } of locks) await adminOf(namespace).acquire(name);
    const events = async () =>
      (await adminOf('nn').call('GET', `/v1/audit?principal=${principalOf('nn')}`)).body.events;
    await until(async () => expect(await events()).toHaveLength(2 * BEGINNINGS.length), { timeout: 60_000 });
  }, PROVISION_MS);

  afterAll(() => server?.kill());

  const adminOf = (namespace: string): HttpClient =>
    new HttpClient(server.url, admins.find((one) => one.namespace === namespace)!.key);

  const principalOf = (namespace: string): string =>
    admins.find((one) => one.namespace === namespace)!.entry.principal;

  async function http(caller: Caller, method: string, path: string, body?: object): Promise<Outcome> {
    const headers = { 'holdfast-lock-token': TOKEN };
    const request = { headers, ...(body !== undefined && { body }) };
    const response = await new HttpClient(server.url, caller.key).call(method, path, request);
    const results = (response.body as { results?: { status: number }[] } | undefined)?.results;
    return {
      statuses: results?.map(({ status }) => status) ?? [response.status],
      text: JSON.stringify(response.body) ?? '',
    };
  }

  async function overJson(caller: Caller, requests: readonly object[]): Promise<Outcome> {
    let open = json.get(caller);
    if (open === undefined) {
      const headers = { authorization: `Bearer ${caller.key}` };
      const one = { socket: await JsonSocket.open(server.wsUrl, { headers }), text: '' };
      one.socket.socket.on('message', (data) => (one.text += String(data)));
      json.set(caller, (open = one));
    }
    const responses = await open.socket.askAll(requests);
    // Events of earlier watches are in the text as well.
    const { text } = open;
    open.text = '';
    return { statuses: responses.map(({ status }) => status as number), text };
  }

  async function overBinary(
    caller: Caller,
    op: 'acquire' | 'renew' | 'release' | 'get',
    names: readonly string[],
  ): Promise<Outcome> {
    let open = binary.get(caller);
    if (open === undefined) {
      const one = {
        socket: await BinarySocket.open(server.wsUrl, { authorization: `Bearer ${caller.key}` }),
        text: '',
      };
      one.socket.socket.on('message', (data) => (one.text += String(data)));
      binary.set(caller, (open = one));
    }
    const token = Buffer.from(TOKEN.replaceAll('-', ''), 'hex');
    const responses = await open.socket.askAll(
      names.map((name) => ({ op, name, ...(op !== 'get' && { token }) })),
    );
    const { text } = open;
    open.text = '';
    return { statuses: responses.map(({ status }) => status), text };
  }

  /** Every way to access a name, with the capability that it requires. */
  const WAYS: Readonly<
    Record<string, [May, (caller: Caller, names: readonly string[]) => Promise<Outcome>]>
  > = {
    acquire: ['take', (caller, [name]) => http(caller, 'POST', lockPath(name), {})],
    wait: ['take', (caller, [name]) => http(caller, 'POST', lockPath(name), { waitMs: 5 })],
    renew: ['take', (caller, [name]) => http(caller, 'PUT', lockPath(name), {})],
    release: ['take', (caller, [name]) => http(caller, 'DELETE', lockPath(name))],
    get: ['see', (caller, [name]) => http(caller, 'GET', lockPath(name))],
    cached: ['see', (caller, [name]) => http(caller, 'GET', `${lockPath(name)}?consistency=cached`)],
    verify: [
      'see',
      (caller, [name]) => http(caller, 'POST', `${lockPath(name)}/verify`, { fencingToken: 1 }),
    ],
    // No claim has this fencing token, so even a permitted call changes nothing.
    force: [
      'force',
      (caller, [name]) =>
        http(caller, 'DELETE', `${lockPath(name)}?force=true&reason=x&fencingToken=9007199254740991`),
    ],
    batch: [
      'take',
      (caller, names) =>
        http(caller, 'POST', '/v1/batch', { ops: names.map((name) => ({ op: 'acquire', name })) }),
    ],
    'batch of gets': [
      'see',
      (caller, names) =>
        http(caller, 'POST', '/v1/batch', { ops: names.map((name) => ({ op: 'get', name })) }),
    ],
    'json acquire': [
      'take',
      (caller, names) =>
        overJson(
          caller,
          names.map((name) => ({ op: 'acquire', name })),
        ),
    ],
    'json wait': [
      'take',
      (caller, names) =>
        overJson(
          caller,
          names.map((name) => ({ op: 'acquire', name, waitMs: 5 })),
        ),
    ],
    'json release': [
      'take',
      (caller, names) =>
        overJson(
          caller,
          names.map((name) => ({ op: 'release', name, lockToken: TOKEN })),
        ),
    ],
    'json get': [
      'see',
      (caller, names) =>
        overJson(
          caller,
          names.map((name) => ({ op: 'get', name })),
        ),
    ],
    'binary acquire': ['take', (caller, names) => overBinary(caller, 'acquire', names)],
    'binary renew': ['take', (caller, names) => overBinary(caller, 'renew', names)],
    'binary release': ['take', (caller, names) => overBinary(caller, 'release', names)],
    'binary get': ['see', (caller, names) => overBinary(caller, 'get', names)],
  };

  const anyone = fc.constantFrom(...callers);
  const someNames = fc.uniqueArray(fc.constantFrom(...new Set(locks.map(({ name }) => name))), {
    minLength: 1,
    maxLength: 4,
  });

  test('a request is forbidden exactly if its name is not allowed, and reveals no other name', async () => {
    const ways = Object.entries(WAYS);
    await fc.assert(
      fc.property(anyone, fc.constantFrom(...ways), someNames, async (caller, [, [what, ask]], names) => {
        const { statuses, text } = await ask(caller, names);
        const expected = names.slice(0, statuses.length).map((name) => !isAllowed(caller, what, name));
        expect(statuses.map((status) => status === FORBIDDEN)).toEqual(expected);
        expect(leaks(caller, text, names)).toEqual([]);
      }),
      { numRuns: 2_000 },
    );
  });

  /** By route: what the caller must be able to do, and a query or body that changes nothing. */
  const ROUTES: Readonly<Record<string, readonly [May, (string | object)?]>> = {
    'POST /v1/acquire': ['take', { name: '' }],
    'POST /v1/renew': ['take', { name: '', lockToken: TOKEN }],
    'POST /v1/release': ['take', { name: '', lockToken: TOKEN }],
    'POST /v1/locks/{name}': ['take', {}],
    'PUT /v1/locks/{name}': ['take', {}],
    'DELETE /v1/locks/{name}': ['force', '?force=true&reason=x&fencingToken=9007199254740991'],
    'GET /v1/locks/{name}': ['see', '?waiters=true'],
    'POST /v1/locks/{name}/verify': ['see', { fencingToken: 1 }],
    'POST /v1/locks/{name}/downgrade': ['take'],
    'POST /v1/locks/{name}/adopt': ['take', { newLockToken: TOKEN.replace('1', '0') }],
    'GET /v1/locks/{name}/history': ['see'],
    'GET /v1/locks': ['see'],
    'POST /v1/locks/{name}/cancel-wait': ['force', { owner: 'nobody', reason: 'a test' }],
    'GET /v1/jobs': ['see'],
    'GET /v1/jobs/{name}': ['see'],
    'POST /v1/jobs/{name}/reset': ['force', { key: 'unknown' }],
    'POST /v1/jobs/{name}/skip': ['force', { key: 'done' }],
    'GET /v1/top': ['see', '?by=held'],
    'GET /v1/top/history': ['see', '?by=rate'],
    'GET /v1/waits': ['see'],
    'POST /v1/batch': ['anything', { ops: locks.map(({ name }) => ({ op: 'get', name })) }],
    'POST /v1/sessions': ['take', {}],
    'PUT /v1/sessions': ['take'],
    'DELETE /v1/sessions': ['take'],
    'GET /v1/sessions': ['take'],
    'GET /v1/shards': ['inspect', '?brief=true'],
    // The right is checked before the body.
    ...Object.fromEntries(
      ['plan', 'apply', 'pause', 'resume', 'undo', 'restored', 'lost'].map((call) => [
        `POST /v1/shards/${call}`,
        ['operate', { unknown: 1 }] as const,
      ]),
    ),
    'GET /v1/keys': ['manage'],
    'POST /v1/keys': ['manage', { unknown: 1 }],
    'POST /v1/keys/revoke': ['manage', { unknown: 1 }],
    'GET /v1/audit': ['force', '?principal={principal}'],
    'GET /v1/activity': ['inspect', '?scope=cluster'],
    'GET /v1/activity/history': ['inspect'],
    'GET /v1/caller': ['anything'],
    'GET /v1/cluster': ['inspect'],
    'GET /v1/ws': ['anything'],
    'GET /healthz': ['anything'],
    'GET /readyz': ['anything'],
    'GET /metrics': ['inspect'],
    'GET /openapi.json': ['anything'],
  };

  test.each(OPERATIONS)(
    '$route needs a key and its right, and reveals no other names',
    async ({ route, method, path }) => {
      expect(ROUTES, 'add the new route to ROUTES').toHaveProperty([route]);
      const [what, more = ''] = ROUTES[route];
      const targetOf = (namespace: string, name: string): string =>
        (typeof more === 'string' ? path + more : path)
          .replace('{name}', encodeURIComponent(name))
          .replace('{principal}', principalOf(namespace));
      const withoutKey = await new HttpClient(server.url).call(method, targetOf('default', 'a'));
      expect(withoutKey.status).toBe(['/healthz', '/readyz'].includes(path) ? 200 : 401);
      const property = fc.property(anyone, someNames, async (caller, [name]) => {
        const isNamed = typeof more !== 'string' && 'name' in more;
        const body = typeof more === 'string' ? undefined : { ...more, ...(isNamed && { name }) };
        const headers = { 'holdfast-lock-token': TOKEN, 'holdfast-session-id': TOKEN };
        const response = await new HttpClient(server.url, caller.key).call(
          method,
          targetOf(caller.namespace, name),
          { headers, body },
        );
        const hasName = isNamed || path.includes('{name}');
        expect(response.status === FORBIDDEN).toBe(
          !(hasName ? isAllowed(caller, what, name) : may[what](caller)),
        );
        // Operators monitor the jobs of all namespaces.
        if (path === '/metrics' && may.operate(caller)) return;
        expect(leaks(caller, JSON.stringify(response.body) ?? '', hasName ? [name] : [])).toEqual([]);
      });
      await fc.assert(property, { numRuns: 60 });
    },
  );

  test('an admin gets the audit events and the keys within its prefixes, and no others', async () => {
    for (const caller of callers.filter(may.force)) {
      const client = new HttpClient(server.url, caller.key);
      const names: string[] = [];
      for (let cursor = ''; ;) {
        const { body } = await client.call(
          'GET',
          `/v1/audit?principal=${principalOf(caller.namespace)}&limit=2${cursor}`,
        );
        names.push(...body.events.map(({ lock }: { lock: string }) => lock));
        if (body.nextCursor === undefined) break;
        cursor = `&cursor=${body.nextCursor}`;
      }
      const own = locks.filter(
        ({ namespace, name }) => namespace === caller.namespace && hasPrefix(caller, name),
      );
      // A skip and a grant each.
      expect(names.sort()).toEqual(own.flatMap(({ name }) => [name, name]).sort());
      const { keys } = (await client.call('GET', '/v1/caller')).body as { keys: { id: string }[] };
      const within = [...callers, ...admins].filter(
        ({ namespace, prefixes = [''] }) =>
          namespace === caller.namespace && prefixes.every((one) => hasPrefix(caller, one)),
      );
      expect(keys.map(({ id }) => id)).toEqual(within.map(({ entry }) => entry.id));
    }
  });

  test('an atomic batch is rejected as a whole if one name is not allowed', async () => {
    await fc.assert(
      fc.property(anyone, someNames, async (caller, names) => {
        const ops = names.map((name) => ({ op: 'acquire', name }));
        const { statuses, text } = await http(caller, 'POST', '/v1/batch', { atomic: true, ops });
        const isFine = names.every((name) => isAllowed(caller, 'take', name));
        expect(statuses).toEqual([isFine ? 409 : FORBIDDEN]);
        expect(leaks(caller, text, names)).toEqual([]);
      }),
      { numRuns: 200 },
    );
  });

  test.each(['locks', 'jobs'])(
    'a listing of %s, and its cursors, have exactly the allowed names',
    async (listed) => {
      await fc.assert(
        fc.property(
          anyone,
          fc.constantFrom(...BEGINNINGS),
          fc.integer({ min: 1, max: 4 }),
          async (caller, prefix, limit) => {
            const client = new HttpClient(server.url, caller.key);
            const names: string[] = [];
            for (let cursor = ''; ;) {
              const query = `limit=${limit}&prefix=${encodeURIComponent(prefix)}${cursor}`;
              const { status, body } = await client.call('GET', `/v1/${listed}?${query}`);
              if (status === FORBIDDEN) break;
              expect(status).toBe(200);
              const decoded = Buffer.from(body.nextCursor ?? '', 'base64url').toString('latin1');
              expect(leaks(caller, JSON.stringify(body[listed]) + decoded, [])).toEqual([]);
              names.push(...body[listed].map(({ name }: { name: string }) => name));
              if (body.nextCursor === undefined) break;
              cursor = `&cursor=${body.nextCursor}`;
            }
            const expected = locks.filter(
              ({ namespace, name }) =>
                namespace === caller.namespace && name.startsWith(prefix) && isAllowed(caller, 'see', name),
            );
            expect(names.sort()).toEqual(expected.map(({ name }) => name).sort());
          },
        ),
        { numRuns: 150 },
      );
    },
  );

  test('the metrics have the jobs that a caller may read, and all jobs for an operator', async () => {
    for (const caller of callers.filter(may.inspect)) {
      const expected = locks
        .filter(
          (lock) =>
            may.operate(caller) || (lock.namespace === caller.namespace && hasPrefix(caller, lock.name)),
        )
        .map(({ namespace, name }) => `holdfast_job_failing{lock_namespace="${namespace}",name="${name}"} 0`);
      await until(async () => {
        const text: string = (await new HttpClient(server.url, caller.key).call('GET', '/metrics')).body;
        expect([...(text.match(/^holdfast_job_failing.*/gm) ?? [])].sort()).toEqual(expected.sort());
      });
    }
  });

  test('watches reveal only allowed names', async () => {
    for (const caller of callers) {
      const socket = await JsonSocket.open(server.wsUrl, {
        headers: { authorization: `Bearer ${caller.key}` },
      });
      let text = '';
      socket.socket.on('message', (data) => (text += String(data)));
      const own = locks.filter(({ namespace }) => namespace === caller.namespace);
      const [allowed, others] = [true, false].map((is) =>
        own.filter(({ name }) => isAllowed(caller, 'see', name) === is),
      );
      const rejected = await Promise.all(others.map(({ name }) => socket.ask({ op: 'watch', name })));
      expect(rejected.every(({ status }) => status === FORBIDDEN)).toBe(true);
      for (const { name } of allowed) socket.send({ id: `w${name}`, op: 'watch', name });
      for (const { name, mark } of allowed) {
        expect(await socket.event({ event: 'changed', name })).toMatchObject({ holders: [{ owner: mark }] });
      }
      expect(leaks(caller, text, [])).toEqual([]);
      socket.close();
    }
  });

  test('a session cannot be used by another principal that knows its id', async () => {
    const [owner] = callers.filter((caller) => may.take(caller) && caller.prefixes === undefined);
    const opened = await new HttpClient(server.url, owner.key).call('POST', '/v1/sessions', {
      body: { ttlMs: 60_000 },
    });
    const sessionId: string = opened.body.sessionId;
    for (const caller of [...callers, ...admins]) {
      if (caller === owner) continue;
      const client = new HttpClient(server.url, caller.key);
      const rejected = may.take(caller) ? 410 : FORBIDDEN;
      for (const method of ['GET', 'PUT', 'DELETE'] as const)
        expect((await client.session(method, sessionId)).status).toBe(rejected);
      const name = `${caller.prefixes?.[0] ?? ''}free`;
      const taken = await client.acquire(name, { sessionId });
      expect(taken.status).toBe(rejected);
    }
    expect((await new HttpClient(server.url, owner.key).session('PUT', sessionId)).status).toBe(200);
  });

  test('in the end every lock is as it was, and there are no others', async () => {
    for (const namespace of NAMESPACES) {
      const { body } = await adminOf(namespace).call('GET', '/v1/locks?limit=1000');
      const found = body.locks.map(
        ({ name, holders }: { name: string; holders: { owner: string; fencingToken: number }[] }) => {
          return [name, holders.length, holders[0].owner, holders[0].fencingToken];
        },
      );
      const expected = locks
        .filter((lock) => lock.namespace === namespace)
        .map(({ name, mark }) => [name, 1, mark, fencing.get(mark)]);
      expect(found.sort()).toEqual(expected.sort());
    }
  });
});
