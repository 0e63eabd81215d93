/** Tests in separate processes that the client neither crashes a program nor keeps it alive. */
import { execFile } from 'node:child_process';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { useServer } from '../server.ts';

const live = useServer();
/** Accepts connections and never responds. */
let silent: Server;

beforeAll(async () => {
  silent = createServer((socket) => socket.on('error', () => {}).resume());
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
});
afterAll(() => void silent.close());

/** Returns what the program printed. Rejects if it fails or does not exit by itself. */
async function outputOf(program: string): Promise<string> {
  const prelude = `
    const [url, silentUrl] = process.argv.slice(1);
    const load = async () => {
      const { Holdfast } = await import('holdfast/client');
      const { http } = await import('holdfast/client/http');
      return (options) => [undefined, http].map((transport) => new Holdfast({ url, transport, ...options }));
    };
    const codeOf = (call) => call.then(() => 'ok', (error) => error.code);
    const turn = () => new Promise((resolve) => setImmediate(resolve));`;
  const urls = [live.server.url, `http://127.0.0.1:${(silent.address() as AddressInfo).port}`];
  const args = ['--input-type=module', '--eval', prelude + program, ...urls];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, {
    cwd: ROOT,
    timeout: 100_000,
  });
  return (stdout + stderr).trim().split('\n').join(' ');
}

describe.concurrent('a program', () => {
  test('survives close() at each step of the first connect', async () => {
    const program = `
      const clients = await load();
      const codes = new Set();
      for (let turns = 1; turns < 10; turns++) {
        for (const holdfast of clients({ url: silentUrl })) {
          const call = codeOf(holdfast.get('a'));
          for (let i = 0; i < turns; i++) await turn();
          await holdfast.close();
          codes.add(await call);
        }
      }
      console.log(...codes);`;
    expect(await outputOf(program)).toBe('closed');
  });

  test('gets its response after its event loop was blocked during the first connect', async () => {
    const program = `
      const calls = (await load())({ timeoutMs: 60_000 }).map((holdfast) => codeOf(holdfast.get('a')));
      await turn();
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_200);
      console.log(...(await Promise.all(calls)));`;
    expect(await outputOf(program)).toBe('ok ok');
  });

  test('exits without close() after calls that failed', async () => {
    const [closedPort] = await freePorts(1);
    const program = `
      const clients = await load();
      const calls = [silentUrl, 'http://127.0.0.1:${closedPort}']
        .flatMap((url) => clients({ url, timeoutMs: 200 }))
        .concat(clients({ timeoutMs: 200, apiKey: () => new Promise(() => {}) }))
        .flatMap((holdfast) => [holdfast.acquire('a'), holdfast.list()].map(codeOf));
      console.log(...new Set(await Promise.all(calls)));`;
    expect(await outputOf(program)).toBe('unavailable');
  });

  test.each([
    ['has no fetch', 1, 'delete globalThis.fetch; delete process.versions.node', 'fetch is not defined'],
    [
      'has no WebSocket',
      0,
      'delete globalThis.WebSocket; delete process.versions.node',
      'WebSocket is not defined',
    ],
    ["can't mask a frame", 0, "process.getBuiltinModule('crypto').randomFillSync = 0", 'is not a function'],
  ])('learns the cause before any timeout if its runtime %s', async (_, transport, damage, cause) => {
    const program = `${damage};
      const holdfast = (await load())({ timeoutMs: 3_600_000 })[${transport}];
      await holdfast.elect('unsupported').catch((error) => console.log(error.code, error.retryable, error.message));`;
    expect(await outputOf(program)).toMatch(new RegExp(`^unsupported_runtime false .*${cause}$`));
  });

  test.each(['before', 'after'])(
    'goes on after a call under fake timers, installed %s the import',
    async (when) => {
      const program = `
      const real = { setTimeout, clearTimeout, setImmediate };
      const fake = () => Object.assign(globalThis, { setTimeout() {}, clearTimeout() {}, setImmediate() {} });
      if (${when === 'before'}) fake();
      const clients = (await load())({ timeoutMs: 60_000 });
      const read = () => Promise.all(clients.map((holdfast) => codeOf(holdfast.get('a'))));
      fake();
      const first = read();
      Object.assign(globalThis, real);
      console.log(...new Set([...(await read()), ...(await first)]));`;
      expect(await outputOf(program)).toBe('ok');
    },
  );
});
