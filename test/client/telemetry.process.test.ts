/** The option `tracer`, and tracers that are not the SDK's. test/conformance has the tests with the SDK. */
import { trace } from '@opentelemetry/api';
import { afterEach, expect, test } from 'vitest';
import { Holdfast, type Span, type Tracer } from '../../src/client/index.ts';
import { ModelServer } from './model-server.ts';
import { ModelService } from './model-service.ts';
import { Machine } from './model-machine.ts';
import { settled, World } from './model-world.ts';

interface Seen {
  readonly name: string;
  readonly attributes: Record<string, unknown>;
  isEnded: boolean;
}

/** A tracer that records its calls. */
function recorder(): { tracer: Tracer; seen: Seen[] } {
  const seen: Seen[] = [];
  const tracer: Tracer = {
    startActiveSpan(name, { attributes }, run) {
      const one: Seen = { name, attributes: { ...attributes }, isEnded: false };
      seen.push(one);
      const span: Span = {
        setAttribute: (key, value) => void (one.attributes[key] = value),
        setStatus: () => {},
        end: () => void (one.isEnded = true),
      };
      return run(span);
    },
  };
  return { tracer, seen };
}

function connect(tracer?: Tracer): { world: World; holdfast: Holdfast } {
  const world = new World(1);
  const machine = new Machine(world, new Map([['a', new ModelServer(new ModelService(world))]]));
  return { world, holdfast: new Holdfast({ url: 'http://a', tracer }, machine.host()) };
}

async function useTwice({ world, holdfast }: ReturnType<typeof connect>): Promise<void> {
  await settled(
    world,
    holdfast.using('order', {}, async () => {
      await holdfast.acquire('order').catch(() => undefined);
    }),
  );
}

const ORDER = { 'holdfast.kind': 'lock', 'holdfast.lock': 'order' };
const SPANS = [
  { name: 'holdfast.using', attributes: { ...ORDER, 'holdfast.outcome': 'completed' }, isEnded: true },
  {
    name: 'holdfast.acquire',
    attributes: { ...ORDER, 'holdfast.fencing_token': 1, 'holdfast.outcome': 'acquired' },
    isEnded: true,
  },
  { name: 'holdfast.acquire', attributes: { ...ORDER, 'holdfast.outcome': 'lock_held' }, isEnded: true },
];

afterEach(() => trace.disable());

test('spans go to the tracer that was passed in', async () => {
  const { tracer, seen } = recorder();
  await useTwice(connect(tracer));
  expect(seen).toEqual(SPANS);
});

test('a program may register its provider after it has used the client', async () => {
  const { tracer, seen } = recorder();
  const client = connect();
  await useTwice(client);
  trace.setGlobalTracerProvider({ getTracer: () => tracer as never });
  await useTwice(client);
  expect(seen.map(({ name }) => name)).toEqual(SPANS.map(({ name }) => name));
});

test.for(['before', 'after'])('a tracer that throws %s it calls back runs the work once', async (moment) => {
  const { tracer } = recorder();
  const { world, holdfast } = connect({
    startActiveSpan(name, options, run) {
      if (moment === 'after') tracer.startActiveSpan(name, options, run);
      throw new Error('broken');
    },
  });
  let runs = 0;
  expect(
    await settled(
      world,
      holdfast.using('order', {}, () => ++runs),
    ),
  ).toBe(1);
  expect(runs).toBe(1);
  expect(await settled(world, holdfast.verify('order', 1))).toEqual({ current: false });
});
