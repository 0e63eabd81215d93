/** Early releases on both socket protocols, with a real worker. */
import { randomUUID } from 'node:crypto';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { HeldConfirmations } from '../../../../src/api/transports/sockets/held-confirmations.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { closeAndExpectQuiet, startSharedRig } from '../../rig/shared-rig.ts';
import { type Client, decodeResponses, frameOf, message, open } from '../../rig/sockets.ts';

interface Request {
  readonly id: number;
  readonly op: 'acquire' | 'release';
  readonly name: string;
  readonly isEarly?: boolean;
}

interface Json {
  readonly id: number;
  readonly status?: number;
  readonly event?: string;
}

const rig = await startSharedRig();
afterEach(() => closeAndExpectQuiet(rig));

/** A lock's name is also its token. */
function jsonOf({ isEarly, ...request }: Request): object {
  return { ...request, lockToken: request.name, early: isEarly };
}

function readJson(frame: Buffer): string[] {
  const messages = [JSON.parse(frame.toString()) as Json | Json[]].flat();
  return messages.map(({ id, status, event }) => `${id} ${status ?? event}`);
}

const JSON_PROTOCOL = { suffix: 'json', read: readJson, interim: 'released' };
const PROTOCOLS = {
  binary: {
    suffix: 'bin',
    write: ({ op, ...request }: Request) => frameOf({ ...request, kind: Kind[op], token: request.name }),
    read: (frame: Buffer) => decodeResponses(frame).map(({ id, status }) => `${id} ${status}`),
    interim: '108',
  },
  JSON: { ...JSON_PROTOCOL, write: (request: Request) => JSON.stringify(jsonOf(request)) },
  'JSON arrays': { ...JSON_PROTOCOL, write: (request: Request) => JSON.stringify([jsonOf(request)]) },
  'JSON that the scanner declines': {
    ...JSON_PROTOCOL,
    write: (request: Request) => JSON.stringify(jsonOf(request), undefined, '\t'),
  },
};

describe.each(Object.entries(PROTOCOLS))('in %s', (_, { suffix, write, read, interim }) => {
  async function next(client: Client, count: number): Promise<string[]> {
    const responses: string[] = [];
    while (responses.length < count) responses.push(...read(await client.frame()));
    return responses;
  }

  async function releaseEarly(version: string): Promise<Client> {
    const client = await open(rig, `holdfast.${version}.${suffix}`);
    const name = randomUUID();
    client.ws.send(write({ id: 1, op: 'acquire', name }));
    expect(await next(client, 1)).toEqual(['1 201']);
    client.ws.send(write({ id: 2, op: 'release', name, isEarly: true }));
    return client;
  }

  test('an interim response precedes the 204', async () => {
    expect(await next(await releaseEarly('v1.1'), 2)).toEqual([`2 ${interim}`, '2 204']);
  });

  test('the 204 waits for the next response, and goes before it', async () => {
    const hold = vi.spyOn(HeldConfirmations.prototype, 'add').mockReturnValue();
    onTestFinished(() => hold.mockRestore());
    const client = await releaseEarly('v1.4');
    expect(await next(client, 1)).toEqual([`2 ${interim}`]);
    await until(() => hold.mock.calls.length > 0);
    expect(client.frames).toEqual([]);
    client.ws.send(write({ id: 3, op: 'acquire', name: randomUUID() }));
    expect(await next(client, 2)).toEqual(['2 204', '3 201']);
  });

  test('v1 rejects the mark', async () => {
    expect(await next(await releaseEarly('v1'), 1)).toEqual(['2 400']);
  });
});

test('the response to a ping offers early releases', async () => {
  const client = await open(rig, 'holdfast.v1.4.json');
  client.ws.send('{"id":1,"op":"ping"}');
  expect(await message(client)).toMatchObject({ earlyRelease: true });
});
