/** Times on the command line, for an operator in New York and a server in Tokyo. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { parseTime } from '../../src/cli/times.ts';
import { HttpClient } from '../e2e/http.ts';
import { holdfast } from './command.ts';

const TZ = 'America/New_York';

it('reads every exact form of a time as the same instant', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1e9, max: 4e9 }), fc.integer({ min: 0, max: 14 }), (seconds, hours) => {
      const date = new Date(1_000 * seconds);
      const east = new Date(1_000 * (seconds + 3_600 * hours)).toISOString().slice(0, 19);
      const offset = String(hours).padStart(2, '0');
      for (const text of [
        date.toISOString(),
        date.toISOString().toLowerCase(),
        String(seconds),
        `${east}+${offset}:00`,
        `${east.replace('T', ' ')}+${offset}00`,
        `${east.replace('T', ' ')} +${offset}00`,
        `${east.replace('T', ' ')}+${offset}`,
      ])
        expect(parseTime(text), text).toBe(date.getTime());
    }),
  );
  expect(parseTime('2026-12-18T04:12+01:00')).toBe(Date.UTC(2026, 11, 18, 3, 12));
  expect(parseTime('2026-12-18')).toBe(Date.UTC(2026, 11, 18));
  expect(parseTime('2016-12-31T23:59:60Z')).toBe(Date.UTC(2016, 11, 31, 23, 59, 59));
});

it.each([
  '',
  '5',
  '12/18',
  '03:12',
  'yesterday',
  '2026-02-30',
  '2026-02-30T03:12Z',
  '2026-12-18T25:00',
  '1797563520000',
  '20261218',
  '2026',
  'Room 2026',
  '01/02/2026',
  '2026-12-18 (maybe)',
  '2026-12-18 03:12 CST',
  '9999-12-31T23:59-01:00',
])('does not guess what "%s" means', (text) => expect(parseTime(text)).toBeNaN());

it('every command reads a time without a zone locally, and says how', async () => {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  const args = ['--audit', 'audit', '--workers', '1'];
  const server = await startHoldfast({ folder: folder.path, args, env: { TZ: 'Asia/Tokyo' } });
  onTestFinished(() => server.kill());
  const http = new HttpClient(server.url);
  await http.acquire('deploy', { owner: 'night-shift', ttlMs: 600_000 });
  const [{ time }] = (await http.call('GET', '/v1/locks/deploy/history')).body.events;
  const [from, to] = [0, 1].map((more) => new Date(1_000 * (Math.floor(Date.parse(time) / 1_000) + more)));
  expect((await http.call('GET', '/v1/locks/deploy/history?from=2026-02-30')).status).toBe(400);
  const local = (date: Date): string => date.toLocaleString('sv-SE', { timeZone: TZ });
  const run = (...words: string[]): ReturnType<typeof holdfast> =>
    holdfast(words, folder.path, { TZ, HOLDFAST_URL: server.url });
  const range = ['audit', 'history', 'deploy', '--from', local(from), '--to', local(to)];
  const [point, rows, json, key] = await Promise.all([
    run('audit', 'history', 'deploy', '--at', local(to)),
    run(...range),
    run(...range, '--json'),
    run('keys', 'create', '--principal', 'p', '--expires', '2999-01-31T12:00'),
  ]);
  const notice = (flag: string, date: Date): string =>
    `holdfast: ${flag} is read as ${date.toISOString()} (${local(date)} in ${TZ})\n`;
  const stdout = expect.stringMatching(/^\S+\tgranted\tdeploy\t.*night-shift.*\n$/);
  expect(point).toEqual({ code: 0, stdout, stderr: notice('--at', to) });
  expect(rows).toEqual({ code: 0, stdout, stderr: notice('--from', from) + notice('--to', to) });
  expect(json.stderr).toBe('');
  expect(JSON.parse(json.stdout)).toMatchObject({
    from: from.toISOString(),
    to: to.toISOString(),
    events: [{ time }],
  });
  expect(key.stderr).toContain(`it expires at 2999-01-31T17:00:00.000Z (2999-01-31 12:00:00 in ${TZ})`);
  expect(readFileSync(join(folder.path, 'keys.yaml'), 'utf8')).toContain('2999-01-31T17:00:00.000Z');
});

it('a range that ends with a day includes that day', async () => {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  const server = await startHoldfast({ folder: folder.path, args: ['--audit', 'audit', '--workers', '1'] });
  onTestFinished(() => server.kill());
  const http = new HttpClient(server.url);
  await http.acquire('deploy', { ttlMs: 600_000 });
  const eventsOf = async (query: string): Promise<{ time: string }[]> =>
    (await http.call('GET', `/v1/locks/deploy/history?${query}`)).body.events;
  const [{ time }] = await eventsOf('');
  const day = time.slice(0, 10);
  const dayBefore = new Date(Date.parse(day) - 1).toISOString().slice(0, 10);
  expect(await eventsOf(`from=${day}&to=${day}`)).toMatchObject([{ time }]);
  expect(await eventsOf(`to=${dayBefore}`)).toEqual([]);
  const words = ['audit', 'history', 'deploy', '--from', day, '--to', day];
  expect(await holdfast(words, folder.path, { TZ: 'UTC', HOLDFAST_URL: server.url })).toEqual({
    code: 0,
    stdout: expect.stringContaining(`${time}\tgranted`),
    stderr: `holdfast: --from is read as ${day}T00:00:00.000Z\nholdfast: --to is read as ${day}T23:59:59.999Z\n`,
  });
});
