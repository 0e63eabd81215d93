import { expect, it } from 'vitest';
import { systemClock } from '../../src/platform/clock.ts';
import { LOG_LEVELS } from '../../src/platform/config/log-level.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { LogOutput, openLog } from '../../src/platform/log.ts';

/** A file or pipe that accepts `capacity` more bytes, and then fails with `code`. */
function device(capacity = Infinity, code = 'ENOSPC') {
  const state = { text: '', capacity, retries: [] as (() => void)[] };
  const after = (_: number, run: () => void) => (state.retries.push(run), { cancel() {} });
  const write = (bytes: Uint8Array): number => {
    if (state.capacity === 0) throw Object.assign(new Error(code), { code });
    const length = Math.min(bytes.length, state.capacity);
    state.capacity -= length;
    state.text += Buffer.from(bytes.subarray(0, length)).toString();
    return length;
  };
  return Object.assign(state, { output: new LogOutput(write, { ...systemClock, after }) });
}

it.each(['pretty', 'json', 'ecs'] as const)('a %s log has the lines from its level up', (format) => {
  for (const [i, lowest] of LOG_LEVELS.entries()) {
    const file = device();
    const log = openLog(format, lowest, file.output);
    for (const level of LOG_LEVELS) log[level]({}, `<${level}>`);
    expect(file.text.match(/(?<=<)\w+(?=>)/g)).toEqual(LOG_LEVELS.slice(i));
  }
});

it('drops lines while the disk is full, and then continues on a new line with their number', async () => {
  const file = device(5);
  const log = openLog('json', 'info', file.output);
  for (const message of ['cut', 'lost']) log.info({}, message);
  expect(file.output.dropped).toBe(2);
  file.capacity = Infinity;
  log.info({}, 'kept');
  await Promise.resolve();
  const [cut, ...lines] = file.text.trimEnd().split('\n');
  expect(cut).toHaveLength(5);
  expect(lines.map((line) => JSON.parse(line).msg)).toEqual([
    'kept',
    '2 lines of this log were dropped: ENOSPC',
  ]);
});

it('keeps a bounded backlog for a stalled reader, and writes it in order', () => {
  const pipe = device(3, 'EAGAIN');
  const lines = [...'abcdef'].map((letter) => `${letter.repeat(LIMITS.logBacklogBytesMax / 4)}\n`);
  for (const line of lines) pipe.output.write(line);
  expect([pipe.output.dropped, pipe.retries.length]).toEqual([2, 1]);
  pipe.capacity = Infinity;
  pipe.retries[0]();
  expect(pipe.text === lines.slice(0, 4).join('')).toBe(true);
});
