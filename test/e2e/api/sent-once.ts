import { randomBytes, randomUUID } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { KindFlag } from '../../../src/platform/op.ts';
import { BinarySocket, JsonSocket } from '../../../harness/sockets.ts';
import type { Suite } from '../stores.ts';

export const sentOnce: Suite = (stage) => {
  // The statuses of an acquire, its release, and a late copy of the acquire.
  describe.each([
    { version: 'v1.1', isSet: true, statuses: [201, 204, 201] },
    { version: 'v1.1', isSet: false, statuses: [201, 204, 410] },
    { version: 'v1', isSet: true, statuses: [201, 400, 200] },
  ])('a release over $version with sentOnce $isSet', ({ version, isSet, statuses }) => {
    test.each(['ascii', 'ümlaut'])('in JSON, with an %s name', async (prefix) => {
      const socket = await JsonSocket.open(stage.server.wsUrl, { protocols: [`holdfast.${version}.json`] });
      const acquire = { op: 'acquire', name: `${prefix}/${randomUUID()}`, lockToken: randomUUID() };
      const responses = await socket.askAll([
        acquire,
        { ...acquire, op: 'release', sentOnce: isSet },
        acquire,
      ]);
      expect(responses.map(({ status }) => status)).toEqual(statuses);
      socket.close();
    });

    test('in binary', async () => {
      const socket = await BinarySocket.open(stage.server.wsUrl, {}, `holdfast.${version}.bin`);
      const acquire = { op: 'acquire', name: randomUUID(), token: randomBytes(16) } as const;
      const responses = await socket.askAll([
        acquire,
        { ...acquire, op: 'release', flags: isSet ? KindFlag.sentOnce.bit : 0 },
        acquire,
      ]);
      expect(responses.map(({ status }) => status)).toEqual(statuses);
      socket.close();
    });
  });
};
