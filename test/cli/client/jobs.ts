import { tmpdir } from 'node:os';
import { describe, expect, it } from 'vitest';
import { useServer } from '../../client/live/server.ts';
import { succeed } from '../../e2e/api/jobs.ts';
import { HttpClient, jobPath } from '../../e2e/http.ts';
import { holdfast, type Ran } from '../command.ts';

const live = useServer();

const http = (): HttpClient => new HttpClient(live.server.url);
const jobs = (...args: string[]): Promise<Ran> =>
  holdfast(['jobs', ...args], tmpdir(), { HOLDFAST_URL: live.server.url });
const codeOf = async (name: string, firing: string): Promise<string | undefined> =>
  (await http().acquire(name, { firing })).body.code;

describe('holdfast jobs', () => {
  it('prints the documents of the API, or a row for each firing', async () => {
    const name = 'shown/bericht ü';
    await succeed(http(), [[name, 'mon\u202e']]);
    await http().acquire(name, { firing: 'tue', owner: 'web-1' });
    const documentOf = async (path: string): Promise<unknown> => (await http().call('GET', path)).body;
    expect(JSON.parse((await jobs('show', name, '--json')).stdout)).toEqual(await documentOf(jobPath(name)));
    expect(JSON.parse((await jobs('ls', 'shown/', '--json')).stdout)).toEqual(
      await documentOf('/v1/jobs?prefix=shown/'),
    );
    expect((await jobs('ls', 'shown/')).stdout).toMatch(
      /^shown\/bericht ü\ttue\trunning\tweb-1\t\S+Z\t\t1\t\n$/,
    );
    expect((await jobs('show', name)).stdout).toMatch(/^tue\t.*\nmon\\u202e\tsucceeded\t\t\S+Z\t\S+s\t1\n$/);
  });

  it('marks a failed job while it runs again, until an attempt succeeds', async () => {
    const attempt = async (firing: string) => {
      const headers = { 'holdfast-lock-token': (await http().acquire('nightly', { firing })).body.lockToken };
      return (outcome: string) => http().call('DELETE', `/v1/locks/nightly?outcome=${outcome}`, { headers });
    };
    const listed = async () => (await http().call('GET', '/v1/jobs?prefix=nightly')).body.jobs[0];
    let end = await attempt('mon');
    // First a retry, then the next firing.
    for (const firing of ['mon', 'tue']) {
      await end('failed');
      end = await attempt(firing);
      expect(await listed()).toMatchObject({ last: { key: firing, outcome: 'running' }, failing: true });
    }
    expect((await jobs('ls', 'nightly')).stdout).toMatch(/^nightly\ttue\trunning\t.*\tfailing\n$/);
    await end('succeeded');
    expect(await listed()).toMatchObject({ failing: false });
  });

  it('reads all pages', async () => {
    for (let from = 0; from < 1_200; from += 400) {
      const keys = Array.from({ length: 400 }, (_, i) => String(from + i));
      await succeed(
        http(),
        keys.map((key) => ['long history', key]),
      );
    }
    expect((await jobs('show', 'long history')).stdout.match(/\n/g)).toHaveLength(1_200);
  });

  it('skips and resets a firing, and says why it cannot', async () => {
    const names = ['--', '-migrate', 'v7'];
    expect(await jobs('reset', ...names)).toMatchObject({
      code: 64,
      stderr: 'holdfast: the firing "v7" of "-migrate" has no record\n',
    });
    expect(await jobs('skip', ...names)).toMatchObject({ code: 0, stdout: '', stderr: '' });
    expect(await codeOf('-migrate', 'v7')).toBe('already_succeeded');
    expect((await jobs('show', '--', '-migrate')).stdout).toMatch(/^v7\tskipped\t/);
    expect(await jobs('reset', ...names)).toMatchObject({ code: 0 });
    expect(await codeOf('-migrate', 'v7')).toBeUndefined();
    expect(await jobs('reset', ...names)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('is running'),
    });
    expect(await jobs('show', '..')).toMatchObject({ code: 64 });
  });
});
