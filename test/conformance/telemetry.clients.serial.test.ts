/** All clients report the same spans and metrics: each plays telemetry/cases.json against a real server. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { type HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { Collector } from '../platform/traces/collector.ts';
import {
  API_KEY,
  buildPlayer,
  type PlayedSpan,
  Player,
  PLAYERS,
  type Point,
  type Report,
} from './telemetry/player.ts';

/** Counts by the attributes `holdfast.kind` and `holdfast.outcome`. */
type Counts = Record<string, number>;

/** In its strings, `$` stands for a prefix that no other test has. */
interface Case {
  readonly title: string;
  readonly only?: string[];
  readonly notIn?: string[];
  readonly steps: object[];
  readonly results: string[];
  /** The tree as `linesOf` prints it. A case with a fault has none. */
  readonly spans?: string[];
  /** The players whose call has no block, and so no `holdfast.using`. */
  readonly noWorkSpanIn?: string[];
  /** Whether an acquire may end before it is sent. */
  readonly mayMissServer?: boolean;
  readonly acquires?: Counts;
  readonly holds?: Counts;
  readonly losses?: Counts;
  readonly waitedSecondsMin?: number;
  readonly heldSecondsMin?: number;
  readonly warns?: boolean;
}

const FILE = JSON.parse(readFileSync(join(import.meta.dirname, 'telemetry/cases.json'), 'utf8'));
const WAIT = 'holdfast.client.wait.duration';
const HOLD = 'holdfast.client.hold.duration';
const SOON = { interval: 50, timeout: 30_000 };

const collector = new Collector();
const players = new Map<string, Player>();
let server: HoldfastServer;

beforeAll(async () => {
  const present = PLAYERS.filter(({ isMissing }) => !isMissing);
  const commands = await Promise.all(present.map(({ name }) => buildPlayer(name)));
  const folder = await temporaryFolder();
  const args = ['--traces', await collector.listen(), '--traces-share', '0'];
  server = await startHoldfast({ folder: folder.path, args });
  for (const [i, { name }] of present.entries()) players.set(name, new Player(commands[i], server.url));
  // No program starts while another has a short TTL.
  await Promise.all([...players.values()].map((player) => player.play([])));
  return async () => {
    await server.kill();
    await folder.remove();
  };
}, 900_000);

afterAll(() => {
  for (const player of players.values()) player.stop();
  collector.close();
});

function lineOf({
  name,
  attributes: { 'error.type': errorType, ...attributes },
  isError,
}: PlayedSpan): string {
  expect(errorType).toBe(isError ? attributes['holdfast.outcome'] : undefined);
  const pairs = Object.entries(attributes).map(([key, value]) => {
    expect(key).toMatch(/^holdfast\./);
    const isToken = key === 'holdfast.fencing_token' && typeof value === 'number' && value > 0;
    const isDefaultOwner = key === 'holdfast.holder' && /^.+@.+:\d+$/.test(String(value));
    return (isToken || isDefaultOwner ? key : `${key}=${value}`).replace('holdfast.', '');
  });
  const sorted = pairs.toSorted((a, b) => (a.split('=')[0] < b.split('=')[0] ? -1 : 1));
  return [name, ...sorted, ...(isError ? ['ERROR'] : [])].join(' ');
}

/** Prints the spans below a parent, with siblings in alphabetical order. */
function linesOf(spans: readonly PlayedSpan[], parentId: string): string[] {
  const trees = spans
    .filter((span) => span.parentId === parentId)
    .map((span) => [lineOf(span), ...linesOf(spans, span.spanId).map((line) => `  ${line}`)].join('\n'));
  return trees.toSorted().flatMap((tree) => tree.split('\n'));
}

function expectedSpans({ spans = [], noWorkSpanIn }: Case, player: string): string[] {
  if (!noWorkSpanIn?.includes(player)) return spans;
  return spans.filter((line) => !line.startsWith('holdfast.using')).map((line) => line.trim());
}

/** Returns how much an instrument has grown between two reports. */
function growth(name: string, before: Report, after: Report, field: 'count' | 'sum' = 'count'): Counts {
  const valuesOf = ({ points }: Report): Counts =>
    Object.fromEntries(points.filter((point) => point.name === name).map((one) => [keyOf(one), one[field]!]));
  const earlier = valuesOf(before);
  const grown = Object.entries(valuesOf(after)).map(([key, value]) => [key, value - (earlier[key] ?? 0)]);
  return Object.fromEntries(grown.filter(([, value]) => value !== 0));
}

function keyOf({ attributes }: Point): string {
  expect(Object.keys(attributes).toSorted()).toEqual(['holdfast.kind', 'holdfast.outcome']);
  return `${attributes['holdfast.kind']} ${attributes['holdfast.outcome']}`;
}

function checkMetrics(one: Case, before: Report, after: Report): void {
  expect(growth('holdfast.client.acquires', before, after)).toEqual(one.acquires);
  expect(growth(WAIT, before, after)).toEqual(one.acquires);
  expect(growth(HOLD, before, after)).toEqual(one.holds);
  expect(growth('holdfast.client.losses', before, after)).toEqual(one.losses ?? {});
  for (const [name, secondsMin = 0] of [
    [WAIT, one.waitedSecondsMin],
    [HOLD, one.heldSecondsMin],
  ] as const) {
    const seconds = Math.max(0, ...Object.values(growth(name, before, after, 'sum')));
    expect(seconds).toBeGreaterThanOrEqual(secondsMin);
    // In milliseconds, these cases would have more.
    if (secondsMin > 0) expect(seconds).toBeLessThan(secondsMin * 1_000);
  }
}

describe.concurrent.for(PLAYERS)('$name', ({ name, isMissing }) => {
  const cases = (FILE.cases as Case[]).filter(
    ({ only, notIn }) => (only?.includes(name) ?? true) && !notIn?.includes(name),
  );
  const inOrder = { concurrent: false, skip: isMissing };
  const acquiresSent: PlayedSpan[] = [];

  test.for(cases)('$title', inOrder, async (template, { task }) => {
    const one: Case = JSON.parse(JSON.stringify(template).replaceAll('$', `${task.id}/`));
    const player = players.get(name)!;
    const before = await player.play([]);
    const played = await player.play(one.steps);
    expect(played.results).toEqual(one.results);
    if (one.warns)
      await until(() => expect(player.stderr).toMatch(/spans or metrics are missing.*broken/s), SOON);
    if (!one.spans) return;
    const root = played.spans.findLast((span) => span.name === 'case')!;
    // A loss is reported in the background.
    await until(async () => {
      const after = await player.play([]);
      expect(linesOf(after.spans, root.spanId)).toEqual(expectedSpans(one, name));
      checkMetrics(one, before, after);
    }, SOON);
    const isSent = (span: PlayedSpan) => span.traceId === root.traceId && span.name === 'holdfast.acquire';
    if (!one.mayMissServer) acquiresSent.push(...(await player.play([])).spans.filter(isSent));
  });

  // The binary protocol has no traceparent.
  if (name !== 'TypeScript')
    test("the server's spans are children of the acquires", inOrder, async () => {
      expect(acquiresSent).not.toEqual([]);
      const hasChild = ({ traceId, spanId }: PlayedSpan): boolean =>
        collector.spans.some((span) => span.traceId === traceId && span.parentSpanId === spanId);
      await until(() => expect(acquiresSent.filter((span) => !hasChild(span))).toEqual([]), SOON);
    });

  test('scopes, kinds, units and buckets are the same, and nothing has a secret', inOrder, async () => {
    const { spans, points, lockTokens } = await players.get(name)!.play([]);
    for (const span of spans.filter((one) => one.name.startsWith('holdfast.')))
      expect(span).toMatchObject({ scope: FILE.scope, kind: FILE.spanKinds[span.name] });
    expect(new Set(points.map((point) => point.name))).toEqual(new Set(Object.keys(FILE.instruments)));
    for (const point of points) {
      expect(point).toMatchObject({ scope: FILE.scope, ...FILE.instruments[point.name] });
      expect(point.buckets).toEqual(point.unit === 's' ? FILE.buckets : undefined);
    }
    const everything = JSON.stringify([spans, points]);
    expect(lockTokens).not.toEqual([]);
    expect([API_KEY, ...lockTokens].filter((secret) => everything.includes(secret))).toEqual([]);
  });
});

test('the guide has every name', () => {
  const guide = readFileSync(join(ROOT, 'docs/guides/telemetry.md'), 'utf8');
  const names = [...Object.keys(FILE.spanKinds), ...Object.keys(FILE.instruments)];
  expect(names.filter((one) => !guide.includes(`\`${one}\``))).toEqual([]);
});
