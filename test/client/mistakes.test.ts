/** A caller's mistake either works or fails immediately with its cause, and secrets stay out of logs. */
import { inspect } from 'node:util';
import { afterEach, expect, test, vi } from 'vitest';
import { urlsOf } from '../../src/client/holdfast.ts';
import { Holdfast, type HoldfastOptions } from '../../src/client/index.ts';
import { Machine } from './model-machine.ts';
import { ModelServer } from './model-server.ts';
import { ModelService } from './model-service.ts';
import { settled, World } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';

const url = 'http://a';
const SECRET = 'hunter2';

afterEach(() => void vi.restoreAllMocks());

/** `holdfast` is untyped, as in JavaScript. */
function connect(options: object = {}): { holdfast: any; world: World; server: ModelServer } {
  const world = new World(1);
  const server = new ModelServer(new ModelService(world));
  const host = new Machine(world, new Map([['a', server]])).host();
  return { world, server, holdfast: new Holdfast({ url, ...options }, host) };
}

test.each<[unknown, RegExp]>([
  [undefined, /options of Holdfast must be an object/],
  [`http://me:${SECRET}@a`, /must be an object: \{ url \}/],
  [{}, /url must be like/],
  [{ url: 'http://a,b' }, /or a list of such URLs/],
  [{ url: `http://a/,http://me:${SECRET}@b` }, /credentials/],
  [{ url: `http://me:${SECRET}@a` }, /credentials/],
  [{ url: [url, new URL(`wss://${SECRET}@b`)] }, /credentials/],
  [{ url: `redis://me:${SECRET}@a` }, /url must be like/],
  [{ url, ttlMs: '30000' }, /ttlMs must be a number, not the string "30000"/],
  [{ url, timeoutMs: 5_000n }, /timeoutMs must be a number, not the bigint 5000/],
  [{ url, apiKey: `${SECRET}\nmore` }, /apiKey can't be sent in a header: character 8/],
  [{ url, apiKey: `“${SECRET}”` }, /apiKey can't be sent in a header: character 1/],
  [{ url, apiKey: Buffer.from(SECRET) }, /apiKey must be a string/],
  [{ url, transport: 'http' }, /transport must be the export http/],
  [{ url, tracer: true }, /tracer/],
  [{ url, place: 1 }, /place must be a string, not 1/],
  [{ url, owner: 42 }, /owner must be a string, not 42/],
])('the constructor names the mistake in %o, and shows no secret', (options, message) => {
  const create = (): Holdfast => new Holdfast(options as HoldfastOptions);
  expect(create).toThrow(message);
  expect(create).not.toThrow(SECRET);
});

test.each<[HoldfastOptions['url'], string[]]>([
  ['http://a:1,http://b:2', ['http://a:1', 'http://b:2']],
  [
    ['http://a/x/ , WSS://b/x', 'http://c'],
    ['http://a/x', 'https://b/x', 'http://c'],
  ],
  ['http://a/x,y', ['http://a/x,y']],
  ['http://a/#x,http://b', ['http://a']],
  [new URL('http://a/x,http://b'), ['http://a/x,http://b']],
])('a comma separates URLs only before a scheme: %s', (given, urls) => expect(urlsOf(given)).toEqual(urls));

test.each<[string, unknown[], RegExp]>([
  ['acquire', ['a', { waitMs: '5000' }], /waitMs must be a number of milliseconds, not the string "5000"/],
  ['acquire', ['a', { maxHoldMs: '5000' }], /maxHoldMs .* the string/],
  ['acquire', ['a', { mode: 'semaphore', limit: '3' }], /limit .* the string/],
  ['acquire', ['a', 5_000], /options of acquire must be an object, not 5000/],
  [
    'acquire',
    ['a', { signal: new AbortController() }],
    /an AbortSignal, not an object of type AbortController/,
  ],
  ['acquire', ['a', { metadata: { id: 1n } }], /metadata can't be written as JSON/],
  ['acquire', [['a']], /name of a lock must be a string, not an object of type Array/],
  ['elect', ['a', 5_000], /must be an object/],
  ['using', ['a', () => {}], /third argument of using must be a function/],
  ['acquireAll', ['ab'], /must be an array/],
  ['session', [{ ttlMs: '5000' }], /ttlMs .* the string/],
  ['verify', ['a', '42'], /fencing token as a number/],
  ['release', ['a'], /lock token must be a string, not undefined/],
  ['forceRelease', ['a'], /options of forceRelease/],
  ['watch', ['a', { signal: true }], /AbortSignal/],
  ['list', ['order-'], /options of list must be an object/],
])('%s of %o fails without a request', async (method, parameters, message) => {
  // Virtual time never advances, so nothing is sent.
  const call = async (): Promise<unknown> => connect().holdfast[method](...parameters);
  await expect(call()).rejects.toMatchObject({
    code: 'bad_request',
    message: expect.stringMatching(message),
  });
});

test.each(Object.entries(TRANSPORTS))('over %s a key may end with a line break', async (_, transport) => {
  for (const apiKey of [`${SECRET}\n`, async () => `${SECRET}\r\n`]) {
    const { holdfast, world, server } = connect({ apiKey, transport });
    server.accepts = (key) => key === SECRET;
    await settled(world, holdfast.get('a'));
  }
});

test.each(Object.entries(TRANSPORTS))(
  'over %s an apiKey function that is wrong is named',
  async (_, transport) => {
    for (const [apiKey, message] of [
      [() => undefined, /result of the apiKey function must be a string/],
      [() => Promise.reject(new Error('no token today')), /apiKey function failed: no token today/],
    ] as const) {
      const { holdfast, world } = connect({ apiKey, transport });
      await expect(settled(world, holdfast.get('a'))).rejects.toThrow(message);
    }
  },
);

test('an unknown option is rejected before anything is acquired', async () => {
  expect(() => connect({ timeout: 1 })).toThrow('Holdfast has no option "timeout". Did you mean timeoutMs?');
  const { holdfast, world } = connect();
  const [typo, work] = [{ ttl: 1_000 }, vi.fn()];
  const calls = [
    () => holdfast.acquire('a', typo),
    () => holdfast.tryAcquire('a', typo),
    () => holdfast.acquireAll(['a', 'b'], typo),
    () => holdfast.using('a', typo, work),
    () => holdfast.once('a', 'monday', typo, work),
    () => holdfast.elect('a', typo),
    () => holdfast.session(typo),
  ];
  for (const call of calls)
    await expect(settled(world, call())).rejects.toMatchObject({
      code: 'bad_request',
      message: expect.stringContaining('has no option "ttl". Did you mean ttlMs?'),
    });
  await expect(settled(world, holdfast.acquire('a', { retries: 3 }))).rejects.toThrow(
    /"retries". Its options are ttlMs, waitMs/,
  );
  expect(work).not.toHaveBeenCalled();
  await settled(world, holdfast.acquire('a', { unset: undefined }));
});

test('renew, release and close go ahead despite an unknown option, and each mistake warns once', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  for (const name of ['one', 'two']) {
    const { holdfast, world } = connect({ url: `${url}?key=${SECRET}` });
    const lock: any = await settled(world, holdfast.acquire(name));
    lock.on('lost', () => {});
    await settled(world, lock.renew({ ttl: 1_000 }));
    await settled(world, holdfast.renew(name, lock.lockToken, { ttl: 1_000 }));
    await settled(world, lock.release({ keep: 1_000 }));
    expect(await settled(world, holdfast.get(name))).toMatchObject({ held: false });
    await settled(world, holdfast.close({ grace: 0 }));
  }
  expect(warn.mock.calls.map(([message]) => message)).toEqual([
    'The query in the url of http://a is ignored.',
    expect.stringMatching(/no event "lost"/),
    'renew ignores the unknown option "ttl". Did you mean ttlMs?',
    'release ignores the unknown option "keep". Did you mean keepMs?',
    'close ignores the unknown option "grace". Did you mean graceMs?',
  ]);
});

test('an election whose waitMs is undefined waits', async () => {
  const { holdfast, world } = connect();
  const first: any = await settled(world, holdfast.elect('leader'));
  const second = holdfast.elect('leader', { waitMs: undefined });
  world.after(5_000, () => first.release());
  await settled(world, second);
});

test('logging a client, a lock, a group or a session shows no secret', async () => {
  const { holdfast, world } = connect({ apiKey: SECRET });
  const session: any = await settled(world, holdfast.session());
  const group: any = await settled(world, session.acquireAll(['a']));
  const all = { holdfast, session, group, lock: group[0], copy: { ...group[0] } };
  const logged = inspect(all, { depth: Infinity, showHidden: true }) + JSON.stringify(all);
  expect(logged).toContain('fencingToken');
  for (const secret of [SECRET, session.sessionId, group[0].lockToken]) expect(logged).not.toContain(secret);
});
