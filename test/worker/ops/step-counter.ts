/**
 * Counts the steps that the code in src/ takes, whatever the speed of the machine: the calls and blocks that V8's
 * coverage reports, and the elements that are read from a Set or Map, also by built-in functions.
 * Import the code afterwards, because V8 counts only the blocks of functions that it compiles from then on.
 */
import { Session } from 'node:inspector/promises';

/** Returns a function that returns the steps since its last call. That takes tens of milliseconds. */
export async function startCounting(): Promise<() => Promise<number>> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  let elements = 0;
  for (const iterator of [new Set().values(), new Map().values()]) {
    const prototype = Object.getPrototypeOf(iterator) as Iterator<unknown>;
    const next = Reflect.get(prototype, 'next');
    prototype.next = function () {
      elements++;
      return next.call(this);
    };
  }
  return async () => {
    const read = elements;
    const { result } = await session.post('Profiler.takePreciseCoverage');
    elements = 0;
    return result
      .filter(({ url }) => url.includes('/src/') && !url.includes('/node_modules/'))
      .flatMap(({ functions }) => functions.flatMap(({ ranges }) => ranges))
      .reduce((sum, { count }) => sum + count, read);
  };
}
