/** Tests host names with several addresses. DNS is replaced; the members listen on loopback addresses. */
import dns from 'node:dns';
import { createServer } from 'node:net';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { parseEndpoint } from '../../../src/platform/config/urls/address.ts';
import { Addresses } from '../../../src/storage/etcd/grpc/addresses.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { outageOf } from '../../../src/storage/outage.ts';
import { failureOf } from '../conformance/scene.ts';
import { setLimits } from '../../worker/rig.ts';
import { respond, respondWith, listen, startMember } from './fake-member.ts';
import { until } from '../../../harness/patience.ts';

/** @param result the addresses, the code of an error, or undefined for no response */
function resolveTo(result: readonly string[] | string | undefined) {
  const original = dns.lookup as (...parts: unknown[]) => void;
  const lookup = (host: string, options: object, done: (error: unknown, found?: object[]) => void): void => {
    if (host !== 'etcd.test') original(host, options, done);
    else if (typeof result === 'string')
      done(Object.assign(new Error(`getaddrinfo ${result}`), { code: result }));
    else if (result !== undefined)
      done(
        null,
        result.map((address) => ({ address, family: 4 })),
      );
  };
  return vi.spyOn(dns, 'lookup').mockImplementation(lookup as typeof dns.lookup);
}

afterEach(() => void vi.restoreAllMocks());

describe('the addresses of a name', () => {
  const endpoint = parseEndpoint('http://etcd.test');
  const ipsOf = async (addresses: Addresses) => (await addresses.of(endpoint, 10)).map(({ ip }) => ip);

  it('follow DNS, and the one that failed last is tried last', async () => {
    const addresses = new Addresses([endpoint]);
    resolveTo(['127.0.0.1', '127.0.0.2', '127.0.0.3']);
    const [first, second] = await addresses.of(endpoint, 10);
    addresses.failed(second);
    addresses.failed(first);
    expect(await ipsOf(addresses)).toEqual(['127.0.0.3', '127.0.0.2', '127.0.0.1']);
    vi.restoreAllMocks();
    resolveTo(['127.0.0.1', '127.0.0.4']);
    expect(await ipsOf(addresses)).toEqual(['127.0.0.4', '127.0.0.1']);
  });

  it('are remembered while DNS is unavailable, but not when the name is gone', async () => {
    const addresses = new Addresses([endpoint]);
    const after = (result: Parameters<typeof resolveTo>[0]) => {
      vi.restoreAllMocks();
      resolveTo(result);
      return ipsOf(addresses);
    };
    await after(['127.0.0.1']);
    expect(await after('EAI_AGAIN')).toEqual(['127.0.0.1']);
    expect(await failureOf(after('ENOTFOUND'))).toMatchObject({ reason: 'name_not_found' });
    await after(['127.0.0.2']);
    expect(await after(undefined)).toEqual(['127.0.0.2']);
    expect(await ipsOf(addresses)).toEqual(['127.0.0.2']);
    expect(dns.lookup).toHaveBeenCalledOnce();
  });
});

// Only Linux has loopback addresses besides 127.0.0.1 without configuration.
describe.skipIf(process.platform !== 'linux')('one name for several members', () => {
  async function open() {
    const [port] = await freePorts(1);
    resolveTo(['127.0.0.1', '127.0.0.2']);
    const store = openEtcdStore({
      name: 's0',
      engine: 'etcd',
      endpoints: [`http://etcd.test:${port}`],
      weight: 1,
    });
    onTestFinished(() => store.close());
    return { port, store };
  }

  it('skips a frozen member, for calls and for watches', async () => {
    setLimits({ callTimeoutMs: 500 });
    const { port, store } = await open();
    await listen(
      createServer((socket) => onTestFinished(() => void socket.destroy())),
      { port },
    );
    const authorities = new Map<unknown, unknown>();
    await startMember(
      (stream, headers) => {
        authorities.set(headers[':path'], headers[':authority']);
        // A WatchResponse { created=3 }.
        if (String(headers[':path']).endsWith('/Watch')) respondWith(stream, Buffer.from([0x18, 1]));
        else respondWith(stream, Buffer.alloc(0));
      },
      {},
      { port, host: '127.0.0.2' },
    );
    store.watch('a', 'b', 0, vi.fn(), vi.fn());
    await until(async () => expect(await store.confirm('a').catch(String)).toBe(0), { timeout: 20_000 });
    await until(() => expect([...authorities.values()]).toEqual(Array(2).fill(`etcd.test:${port}`)), {
      timeout: 20_000,
    });
  });

  it('skips a member without a leader', async () => {
    const { port, store } = await open();
    const cutOff = vi.fn(respond);
    await startMember(cutOff, { hasLeader: false }, { port });
    await startMember((stream) => respondWith(stream, Buffer.alloc(0)), {}, { port, host: '127.0.0.2' });
    expect(await store.confirm('a')).toBe(0);
    expect(cutOff).not.toHaveBeenCalled();
  });

  it('has a reason for each address', async () => {
    const { port, store } = await open();
    const refused = (ip: string) => `http://etcd.test:${port} (${ip}): connection refused`;
    expect(outageOf(await failureOf(store.confirm('a')))).toEqual({
      reason: 'connection refused',
      detail: `${refused('127.0.0.1')}; ${refused('127.0.0.2')}`,
    });
  });
});
