import { expect, onTestFinished, test } from 'vitest';
import { PROTOCOLS, ROUTED_PROTOCOLS } from '../../../src/client/protocol/wire.ts';
import { Kind } from '../../../src/platform/op.ts';
import { SLOTS, startRig } from '../rig/rig.ts';
import { frameOf, open, terminateClients } from '../rig/sockets.ts';

test('balancing asks no socket with direct routing to move', async () => {
  const routes = { process: 'p1', hashKey: { k0: 1, k1: 2 }, places: [{ name: '', slots: SLOTS }] };
  const rig = await startRig({ routes });
  onTestFinished(rig.stop);
  onTestFinished(terminateClients);
  const asked: number[] = [];
  for (const protocol of [ROUTED_PROTOCOLS[0], PROTOCOLS[0]]) {
    const client = await open(rig, protocol);
    client.ws.send(frameOf({ kind: Kind.get, name: 'a' }));
    await client.frame();
    asked.push(rig.front['webSockets'].askToMove(2, 1));
  }
  expect(asked).toEqual([0, 1]);
});
