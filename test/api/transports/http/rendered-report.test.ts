/** Floods of a report such as `/metrics`, in virtual time. A rendering takes 50 ms, after its first promise. */
import { expect, test } from 'vitest';
import { ALL_GRANTS, Identity } from '../../../../src/api/identity/identity.ts';
import type { Exchange } from '../../../../src/api/transports/http/exchange.ts';
import { RenderedReport } from '../../../../src/api/transports/http/rendered-report.ts';
import { SteppedClock } from '../../rig/stepped-clock.ts';

const RENDER_MS = 50;
const SEND_MS = 0.5;
const keyOf = (principal: string): Identity => new Identity({ ...ALL_GRANTS, principal }, {});

interface Response {
  /** `ok` or an error code. */
  readonly outcome: string;
  readonly isFresh?: boolean;
  readonly isOwn?: boolean;
}

function newRoute() {
  const clock = new SteppedClock();
  const state = { busyMs: 0, isBroken: false };
  const work = (ms: number): void => (clock.stall(ms), void (state.busyMs += ms));
  const settings = { clock, requestTimeoutMs: 8_000, shedReport: { count() {} } };
  const report = new RenderedReport(settings, 'text/plain', ({ principal }, onThread) =>
    onThread(async () => {
      const text = JSON.stringify({ principal, at: clock.now() });
      await Promise.resolve();
      if (state.isBroken) throw new Error('broken');
      work(RENDER_MS);
      return text;
    }),
  );

  /** All come from one address, whose connections the listener can't tell apart. */
  function poll(identity: Identity, pauseMs: number, responses: Response[] = []): Response[] {
    const sentAt = clock.now();
    const end = (response: Response): void => {
      responses.push(response);
      exchange.onOver!(undefined);
      clock.after(pauseMs, () => poll(identity, pauseMs, responses));
    };
    const exchange: Partial<Exchange> = {
      ...{ identity, remoteEnd: { address: '10.0.0.1', port: 0 }, path: '/metrics', query: '' },
      waiting: true,
      guard: (step) => step(),
      fault: (outcome) => end({ outcome }),
      crashed: () => end({ outcome: 'internal' }),
      text(_status, _type, body) {
        const { principal, at } = JSON.parse(String(body));
        work(SEND_MS);
        end({ outcome: 'ok', isFresh: at >= sentAt, isOwn: principal === identity.principal });
      },
    };
    report.respond(exchange as Exchange);
    return responses;
  }
  return { clock, state, poll };
}

const SERVED: Response = { outcome: 'ok', isFresh: true, isOwn: true };

test.each([
  ['another key', 1_100, false],
  ['the same key', 300, true],
])('a scrape with %s passes %i connections, which get a share of the thread', async (_, count, isSame) => {
  const { clock, state, poll } = newRoute();
  const tool = keyOf('tool');
  const flood: Response[] = [];
  for (let i = 0; i < count; i++) poll(tool, isSame ? 1 : 1_000, flood);
  await clock.run(1_000);
  const scrapes = poll(isSame ? tool : keyOf('prometheus'), 500);
  await clock.run(9_000);
  expect(scrapes.length).toBeGreaterThanOrEqual(4);
  expect(scrapes).toEqual(scrapes.map(() => SERVED));
  expect(state.busyMs / 10_000).toBeLessThan(0.3);
  expect(flood.filter(({ isFresh, isOwn }) => isFresh === false || isOwn === false)).toEqual([]);
});

test('a rendering that fails ends its requests, and no later one', async () => {
  const { clock, state, poll } = newRoute();
  state.isBroken = true;
  const responses = poll(keyOf('prometheus'), 1_000);
  await clock.run(500);
  state.isBroken = false;
  await clock.run(1_000);
  expect(responses).toEqual([{ outcome: 'internal' }, SERVED]);
});
