/**
 * Runs one load against one alternative, as a separate process.
 *
 *   node load.ts '{"client": "file://…/redlock.js", "target": …, "concurrency": 8, …}'
 *
 * prints its LoadResult as one line of JSON.
 */
import { randomBytes } from 'node:crypto';
import { closedLoop, openModel, type LoopTime } from './measure.ts';
import { NAME_BYTES, type Connect, type Shape } from './alternative.ts';

export interface LoadOrder extends LoopTime {
  readonly client: string;
  readonly target: unknown;
  readonly names: number;
  readonly locksPerBlock: number;
  readonly concurrency: number;
  /** The rate of the open model, in lock ops/s. If omitted, the load is a closed loop. */
  readonly opsPerSecond?: number;
}

const DIGITS = 7;

/** Generates names that are unique to this run. */
function shapeOf({ names, locksPerBlock, concurrency }: LoadOrder): Shape {
  const prefix = `lock-${randomBytes(4)
    .toString('hex')
    .slice(0, NAME_BYTES - DIGITS - 6)}-`;
  return {
    blocks: Math.max(concurrency, Math.floor(names / locksPerBlock)),
    locksPerBlock,
    concurrency,
    nameOf: (index) => prefix + String(index).padStart(DIGITS, '0'),
  };
}

const order = JSON.parse(process.argv[2]) as LoadOrder;
const { connect } = (await import(order.client)) as { connect: Connect };
const shape = shapeOf(order);
const client = await connect(order.target, shape);
const result =
  order.opsPerSecond === undefined
    ? await closedLoop(client, shape, order)
    : await openModel(client, shape, order, order.opsPerSecond);
await new Promise((resolve) => process.stdout.write(`${JSON.stringify(result)}\n`, resolve));
await client.close();
// Some client libraries leave timers that would keep the process alive.
process.exit(0);
