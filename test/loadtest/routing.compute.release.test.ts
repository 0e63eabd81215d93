/** `--routing direct`, with two servers that each own half of the slots and record the locks that they get. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocketServer } from 'ws';
import { ClientsEngine } from '../../loadtest/clients/engine.ts';
import { FramesEngine } from '../../loadtest/frames/engine.ts';
import { optionsOf, readFlags } from '../../loadtest/options.ts';
import { until } from '../../harness/patience.ts';
import { Routes } from '../../src/client/routing/routes.ts';
import { Kind } from '../../src/platform/op.ts';
import { Event } from '../../src/protocol/binary/response.ts';

function message(id: number, status: number, detail = ''): Buffer {
  const bytes = Buffer.alloc(32 + detail.length);
  [bytes.length, id, status, detail.length].forEach((word, i) => bytes.writeUInt32LE(word, 4 * i));
  bytes.write(detail, 16);
  return bytes;
}

test.each([FramesEngine, ClientsEngine])(
  'engine %# reaches the owners, also after a lost connection',
  async (Engine) => {
    let directInARow = 0;
    const servers = [0x0f, 0xf0].map((bits) => {
      const owned = Buffer.alloc(512, bits).toString('base64');
      const json = JSON.stringify({
        hashKey: [1, 2],
        namespace: '',
        places: [{ name: '', slots: 4_096 }],
        owned,
      });
      const routes = new Routes(json);
      const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
      onTestFinished(() => server.close());
      return server.on('connection', (socket) => {
        socket.once('message', () => socket.send(message(2 ** 32 - 1, Event.routes, json)));
        socket.on('message', (frame: Buffer) => {
          for (let at = 0; at < frame.length; at += frame.readUInt16LE(at)) {
            const [name] = /load-\w+-0-\d{8}/.exec(frame.toString('latin1', at))!;
            directInARow = routes.owns(routes.slotOf(name)) ? directInARow + 1 : 0;
            socket.send(message(frame.readUInt32LE(at + 4), frame[at + 2] === Kind.acquire ? 201 : 204));
          }
        });
      });
    });
    await Promise.all(servers.map((server) => once(server, 'listening')));
    const urls = servers.map((server) => `ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const flags = `--url ${urls.join()} --routing direct --workload client-example --sockets 1 --names 256 --in-flight 128 --seconds 300`;
    const engine = new Engine(optionsOf(readFlags(flags.split(' '))).settings, () => {});
    const result = engine.run({ ready: async () => performance.now() });
    await until(() => directInARow > 1_000);
    for (const socket of servers[0].clients) socket.terminate();
    directInARow = 0;
    await until(() => directInARow > 1_000);
    engine.stop();
    expect(await result).toMatchObject({ withoutResponse: 0, errors: {}, sockets: 2 });
  },
);
