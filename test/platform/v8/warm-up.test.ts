import { cachedDataVersionTag } from 'node:v8';
import { expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { beginWarmUp, endWarmUp } from '../../../src/platform/v8/warm-up.ts';

// The tag includes a hash of the flags that differ from their defaults.
it.each(['its time is over', 'it is ended'])("restores V8's defaults when %s", (how) => {
  const defaults = cachedDataVersionTag();
  const after = vi.fn<typeof systemClock.after>(() => ({ cancel() {} }));
  beginWarmUp({ ...systemClock, after });
  const isChanged = cachedDataVersionTag() !== defaults;
  if (how === 'it is ended') endWarmUp();
  else after.mock.lastCall?.[1]();
  expect([isChanged, cachedDataVersionTag()]).toEqual([process.version.startsWith('v20.'), defaults]);
});
