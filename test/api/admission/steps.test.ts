/** The further ops of a request on a session wait for admission, on every transport. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { Kind } from '../../../src/platform/op.ts';
import { SocketCalls } from '../../sim/overload/generated/wire.ts';
import { setLimits } from '../../worker/rig.ts';
import { call, TOKEN } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { binaryResponses, Client, jsonResponses } from '../rig/sockets.ts';

const sessionId = 'session-0123456789abcdef';
const KEEP_ALIVE = { op: 'session.keepalive', sessionId };
const ACQUIRE = { op: 'acquire', name: 'a', lockToken: TOKEN, sessionId };

/** Each sends one request, and returns its status. */
const TRANSPORTS: Record<string, (rig: Rig, request: { op: string }) => Promise<number>> = {
  async 'a socket'({ url }, request) {
    const client = await Client.open(url, 'holdfast.v1.json');
    client.ws.send(JSON.stringify([{ id: 1, ...request }]));
    return (await jsonResponses(client, 1))[0].status;
  },
  async 'a batch'(rig, request) {
    const { body } = await call(rig, 'POST', '/v1/batch', { ops: [request] });
    return (body.results as { status: number }[])[0].status;
  },
  async 'a single HTTP request'(rig, { op, ...fields }) {
    const response =
      op === 'acquire'
        ? call(rig, 'POST', '/v1/acquire', fields)
        : call(rig, 'PUT', '/v1/sessions', undefined, { 'holdfast-session-id': sessionId });
    return (await response).status;
  },
};

/** A process with an open session, whose workers are full from the moment at which a request needs further steps. */
async function fullAtFirstStep() {
  setLimits({ lightOpsMax: 0, shedCalmMs: 600_000 });
  const rig = await startRig({ requestTimeoutMs: 600_000 });
  onTestFinished(() => rig.stop());
  await call(rig, 'POST', '/v1/sessions', { sessionId, ttlMs: 600_000 });
  const { overload, coordinators } = rig.front.core;
  const fullShare = vi.spyOn(overload.settings.backlogs, 'shareFilledTo');
  const fill = (): void => {
    const submit = coordinators.sessions.submit.bind(coordinators.sessions);
    vi.spyOn(coordinators.sessions, 'submit').mockImplementation((op, responder) => {
      fullShare.mockReturnValue(1);
      return submit(op, responder);
    });
  };
  return { rig, overload, fullShare, fill };
}

describe.each(Object.entries(TRANSPORTS))('in %s', (_, send) => {
  test("a keep-alive's ops for its locks wait for room", async () => {
    const { rig, overload, fullShare, fill } = await fullAtFirstStep();
    expect(await send(rig, ACQUIRE)).toBe(201);
    fill();
    const status = send(rig, KEEP_ALIVE);
    await until(() => overload.queued === 1);
    fullShare.mockRestore();
    expect(await status).toBe(200);
  });

  test('a join waits although upkeep has room, and the activation does not wait', async () => {
    const { rig, overload, fullShare, fill } = await fullAtFirstStep();
    fill();
    const status = send(rig, ACQUIRE);
    await until(() => overload.queued === 2);
    fullShare.mockImplementation((fills) => (fills > 1 ? 0 : 1));
    expect(
      (await call(rig, 'POST', '/v1/batch', { ops: [{ op: 'release', name: 'b', lockToken: TOKEN }] }))
        .status,
    ).toBe(200);
    expect(overload.queued).toBe(2);
    rig.worker.fate = ({ kind }) => {
      if (kind === Kind.sessionJoin) fullShare.mockReturnValue(1);
      return { delayMs: 0 };
    };
    fullShare.mockReturnValue(0);
    expect(await status).toBe(201);
  });

  test('an acquire whose join is shed gets overloaded, and holds nothing', async () => {
    const { rig, overload, fill } = await fullAtFirstStep();
    setLimits({ queuedOpsMax: 1 });
    fill();
    expect(await send(rig, ACQUIRE)).toBe(503);
    expect(overload.state.byReason.get('queue_full')).toBe(1);
    expect(rig.worker.claims).toEqual([]);
  });
});

test.each(['json', 'bin'])(
  "a burst in a new session is not bounded like a socket's waits: %s",
  async (protocol) => {
    setLimits({ socketStandingMax: 2 });
    const rig = await startRig({ requestTimeoutMs: 600_000 });
    onTestFinished(() => rig.stop());
    await call(rig, 'POST', '/v1/sessions', { sessionId, ttlMs: 600_000 });
    const client = await Client.open(rig.url, `holdfast.v1.${protocol}`);
    const socket = new SocketCalls(protocol === 'bin');
    const requests = [...Array.from('abcde', (name) => ({ ...ACQUIRE, name })), KEEP_ALIVE];
    client.ws.send(socket.frameOf(requests.map((one) => [one, () => {}])), { binary: socket.isBinary });
    const responses = await (socket.isBinary ? binaryResponses : jsonResponses)(client, requests.length);
    expect(responses.map(({ status }) => status).sort((a, b) => a - b)).toEqual([
      200, 201, 201, 201, 201, 201,
    ]);
  },
);
