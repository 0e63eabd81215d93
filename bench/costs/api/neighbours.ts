/**
 * `npm run bench:neighbours -- [turns]`: measures how 999 principals that exceed their rate limit affect the
 * latency of one principal that stays within its limit. Turns with and without the noisy neighbours
 * alternate.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { pause } from '../../../test/servers/holdfast.ts';
import { compare } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { median, quantile } from '../../report/statistics.ts';

const NEIGHBOURS = 999;
const PER_SECOND = 5;
const FRAME = 5;
const FRAME_EVERY_MS = 500;
const TURN_MS = 10_000;
const ASK_EVERY_MS = 5;

const command = scenarioCommand('neighbours').argument('[turns]', 'turns of each kind', number, 3).parse();
const keys = Array.from({ length: NEIGHBOURS + 1 }, makeKey);
const [own, ...others] = keys;

interface OpResponse {
  readonly status: number;
  readonly lockToken?: string;
}

/** A socket with one frame of requests in flight at a time. */
class Caller {
  private readonly socket: WebSocket;
  private responses: OpResponse[] = [];
  private arrived: () => void = () => {};

  private constructor(socket: WebSocket) {
    this.socket = socket;
    socket.on('message', (data) => {
      this.responses.push(...([JSON.parse(String(data))] as (OpResponse | OpResponse[])[]).flat());
      this.arrived();
    });
  }

  static async open(url: string, { key }: { key: string }): Promise<Caller> {
    const socket = new WebSocket(url, { headers: { authorization: `Bearer ${key}` } });
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
    return new Caller(socket);
  }

  async request(...requests: readonly object[]): Promise<readonly OpResponse[]> {
    this.responses = [];
    this.socket.send(JSON.stringify(requests.map((request, id) => ({ id, ...request }))));
    while (this.responses.length < requests.length) {
      await new Promise<void>((resolve) => (this.arrived = resolve));
    }
    return this.responses;
  }
}

await runScenario(command, async (cluster) => {
  const file = join(cluster.folder, 'keys.yaml');
  const entries = keys.map(({ id, hash }) => ({ id, hash, principal: id, rights: ['lock'] }));
  const limits = [{ principal: own.id, requestsPerSecond: 10_000 }];
  writeFileSync(file, JSON.stringify({ keys: entries, limits }));
  const args = ['--keys', file, '--rate-limit', String(PER_SECOND)];
  const server = await cluster.startHoldfast({ args, apiKey: own.key });
  const sockets: Caller[] = [];
  for (const other of others) sockets.push(await Caller.open(server.wsUrl, other));
  const mine = await Caller.open(server.wsUrl, own);
  let [requests, rejected] = [0, 0];
  const flood = async (until: number, socket: Caller, i: number): Promise<void> => {
    await pause((i * FRAME_EVERY_MS) / NEIGHBOURS);
    while (performance.now() < until) {
      const frame = Array.from({ length: FRAME }, () => ({ op: 'get', name: `n${i}` }));
      const responses = await socket.request(...frame);
      requests += FRAME;
      rejected += responses.filter(({ status }) => status === 429).length;
      await pause(FRAME_EVERY_MS);
    }
  };
  const rows = await compare(['alone', 'beside'], command.processedArgs[0] as number, async (kind) => {
    const times: number[] = [];
    const until = performance.now() + TURN_MS;
    const floods = kind === 'alone' ? [] : sockets.map((socket, i) => flood(until, socket, i));
    while (performance.now() < until) {
      const from = performance.now();
      const [{ status, lockToken }] = await mine.request({ op: 'acquire', name: 'mine' });
      times.push(performance.now() - from);
      if (status !== 201) throw new Error(`the acquire returned ${status}`);
      await mine.request({ op: 'release', name: 'mine', lockToken });
      await pause(ASK_EVERY_MS);
    }
    await Promise.all(floods);
    return { p50Ms: median(times), p95Ms: quantile(times, 0.95), p99Ms: quantile(times, 0.99) };
  });
  console.log(`the others: ${requests} requests, ${rejected} rejected`);
  return { rows, requests, rejected };
});
