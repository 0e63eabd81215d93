/**
 * Runs in Jest's simulated browser, which lacks many globals of both Node and real browsers.
 *
 * @jest-environment jsdom
 */
const { Holdfast } = require('holdfast-client');
const { FakeService } = require('holdfast-client/testing');

test('all entry points load', () => {
  for (const entry of ['http', 'fence', 'redlock']) require(`holdfast-client/${entry}`);
});

test.each([
  ['the fake service', () => new FakeService().client()],
  ['the real server', () => new Holdfast({ url: process.env.SERVER_URL })],
])(
  '%s',
  async (_, connect) => {
    const holdfast = connect();
    const group = await holdfast.acquireAll(['größe', 'jsdom'], { owner: 'é' });
    expect((await holdfast.get('größe')).holders[0].owner).toBe('é');
    expect((await holdfast.list({ prefix: 'jsdom' })).locks).toHaveLength(1);
    expect(await holdfast.using('other', {}, () => holdfast.tryAcquire('größe'))).toBeNull();
    await holdfast.close({ releaseLocks: true });
    expect(group.signal.aborted).toBe(true);
  },
  60_000,
);

test('fake timers before the import, and a lock that stays held', async () => {
  jest.useFakeTimers();
  jest.resetModules();
  await new (require('holdfast-client').Holdfast)({ url: process.env.SERVER_URL }).acquire('left');
}, 60_000);
