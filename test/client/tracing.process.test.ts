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
  error?: string;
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
        recordException: (error) => void (one.error = error.name),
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

const SPANS = [
  { name: 'holdfast.using', attributes: { 'holdfast.lock': 'order' }, isEnded: true },
  {
    name: 'holdfast.acquire',
    attributes: { 'holdfast.lock': 'order', 'holdfast.fencing_token': 1 },
    isEnded: true,
  },
  {
    name: 'holdfast.acquire',
    attributes: { 'holdfast.lock': 'order' },
    error: 'LockHeldError',
    isEnded: true,
  },
];

afterEach(() => trace.disable());

test('spans go to the tracer that was passed in', async () => {
  const { tracer, seen } = recorder();
  await useTwice(connect(tracer));
  expect(seen).toEqual(SPANS);
});

test('otherwise spans go to the provider that the program registered with @opentelemetry/api', async () => {
  const { tracer, seen } = recorder();
  const client = connect();
  await useTwice(client);
  expect(seen).toEqual([]);
  trace.setGlobalTracerProvider({ getTracer: () => tracer as never });
  await useTwice(connect());
  expect(seen).toEqual(SPANS);
});

test('a tracer that throws after the grant leaves no lock held', async () => {
  const { tracer } = recorder();
  const end = (): never => expect.fail('the exporter is broken');
  const { world, holdfast } = connect({
    startActiveSpan: (name, options, run) =>
      tracer.startActiveSpan(name, options, (span) => run({ ...span, end })),
  });
  await expect(settled(world, holdfast.acquire('order'))).rejects.toThrow('broken');
  expect(await settled(world, holdfast.verify('order', 1))).toEqual({ current: false });
});
