/** The firings of a job in the audit log of a real process. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { readArchived } from '../../../src/audit/archive/postgres/rows.ts';
import { type AuditEvent, parseEvent } from '../../../src/audit/event.ts';
import { holdfast } from '../../cli/command.ts';
import { HttpClient } from '../../e2e/http.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();

it('records each change of a firing, and takes none of them for a holder', async () => {
  const server = await startHoldfast({ folder, args: ['--audit', 'audit', '--workers', '1'] });
  onTestFinished(() => server.kill());
  const http = new HttpClient(server.url);
  const firing = 'März';
  const start = async (): Promise<string> => (await http.acquire('job', { firing })).body.lockToken;
  const end = (token: string, outcome: string): Promise<unknown> =>
    http.call('DELETE', `/v1/locks/job?outcome=${outcome}`, { headers: { 'holdfast-lock-token': token } });
  await end(await start(), 'failed');
  for (const action of ['skip', 'reset'])
    await http.call('POST', `/v1/jobs/job/${action}`, { body: { key: firing } });
  const token = await start();
  await http.call('DELETE', '/v1/locks/job?force=true&reason=stuck');
  await end(token, 'succeeded');

  const events = ((await http.call('GET', '/v1/locks/job/history')).body.events as AuditEvent[]).toReversed();
  expect(events.map(({ event, why, attempts }) => [event, why, attempts].join(' ').trim())).toEqual([
    ...['granted', 'firing started 1', 'firing failed 1', 'released', 'firing skipped 1', 'firing reset'],
    ...['granted', 'firing started 1', 'forced stuck', 'firing lost 1', 'firing succeeded 1'],
  ]);
  for (const text of events.filter(({ event }) => event === 'firing').map((one) => JSON.stringify(one))) {
    expect(parseEvent(text).firing).toBe(firing);
    expect(readArchived(text)).toMatchObject({ kind: 'firing', lock: 'job', text });
  }

  const audit = (...args: string[]): ReturnType<typeof holdfast> =>
    holdfast(['audit', ...args, '--url', server.url], folder);
  expect((await audit('history', 'job')).stdout).toContain(`\tsucceeded ${firing}\n`);
  const { stdout } = await audit('history', 'job', '--at', events.at(-1)!.time, '--json');
  expect(JSON.parse(stdout)).toMatchObject({ holders: [], complete: true });
  await until(async () =>
    expect(await audit('verify', '--audit', join(folder, 'audit'))).toMatchObject({ code: 0 }),
  );
});
