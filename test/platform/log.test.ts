import { pino } from 'pino';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LOG_LEVELS } from '../../src/platform/config/log-level.ts';
import { openLog } from '../../src/platform/log.ts';
import { until } from '../patience.ts';

it.each(['pretty', 'json', 'ecs'] as const)('a %s log has the lines from its level up', async (format) => {
  let text = '';
  const destination = vi
    .spyOn(pino, 'destination')
    .mockReturnValue({ write: (line: string) => (text += line) } as never);
  onTestFinished(() => destination.mockRestore());
  for (const [i, lowest] of LOG_LEVELS.entries()) {
    text = '';
    const log = openLog(format, lowest);
    for (const level of LOG_LEVELS) log[level]({}, `<${level}>`);
    await until(() => expect(text.match(/(?<=<)\w+(?=>)/g)).toEqual(LOG_LEVELS.slice(i)));
  }
});
