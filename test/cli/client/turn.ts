/** How `holdfast run` waits: `--once`, leftovers, the message about the holder, and an outage at its start. */
import { describe, expect, it } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { Relay } from '../../client/live/relay.ts';
import { useServer } from '../../client/live/server.ts';
import { Started } from './started.ts';

const live = useServer();

const start = (...args: string[]): Started => new Started(live.server.url, ['run', ...args]);

async function outcomeOf(started: Started): Promise<{ code: number | null; output: string }> {
  return { code: (await started.exited).code, output: started.stdout + started.stderr };
}

async function firingsOf(name: string): Promise<unknown> {
  return ((await (await fetch(`${live.server.url}/v1/jobs/${name}`)).json()) as { firings: unknown }).firings;
}

function untilQueued(name: string, count: number): Promise<unknown> {
  const client = live.client();
  return until(async () => (await client.get(name)).queueLength === count);
}

describe.concurrent('the wait of holdfast run', () => {
  it('--once passes a failed firing on, and is quiet after its success', async () => {
    const machine = (script: string, ...flags: string[]) =>
      start('firing', '--once', 'monday', ...flags, '--', 'sh', '-c', script);
    const failing = machine('echo first; read line; exit 3');
    await failing.waitForOutput(/first/);
    const second = machine('echo second', '--keep', '1h');
    await untilQueued('firing', 1);
    const third = machine('echo third', '--keep', '1h');
    await untilQueued('firing', 2);
    expect(await machine('echo never', '--wait', '0').exited).toMatchObject({ code: 75 });
    failing.process.stdin!.end();
    expect(await Promise.all([failing, second, third].map(outcomeOf))).toEqual([
      { code: 3, output: 'first\n' },
      { code: 0, output: 'second\n' },
      { code: 0, output: '' },
    ]);
    const client = live.client();
    expect(await client.get('firing')).toMatchObject({ held: false, queueLength: 0 });
    expect(await firingsOf('firing')).toMatchObject([{ key: 'monday', outcome: 'succeeded', attempts: 2 }]);
  });

  it('--once forgets a success after --keep', async () => {
    const job = () => outcomeOf(start('kept', '--once', 'monday', '--keep', '1s', '--', 'echo', 'ran'));
    expect(await job()).toEqual({ code: 0, output: 'ran\n' });
    await until(async () => (await job()).output === 'ran\n');
  });

  it.for([
    ['SIGTERM', 143],
    ['SIGINT', 130],
    ['SIGUSR1', 0],
  ] as const)('--once and --keep turn exit code 0 after %s into %i', async ([signal, code]) => {
    const script = 'trap "exit 0" TERM INT USR1; echo ready; while :; do sleep 0.1; done';
    const firing = start(signal, '--once', 'monday', '--', 'sh', '-c', script);
    const kept = start(`${signal}-kept`, '--keep', '1h', '--', 'sh', '-c', script);
    for (const job of [firing, kept]) {
      await job.waitForOutput(/ready/);
      job.signal(signal);
      expect(await job.exited).toMatchObject({ code });
      expect(job.stderr.includes(`the command got ${signal}`)).toBe(code !== 0);
    }
    expect(await firingsOf(signal)).toMatchObject([{ outcome: code === 0 ? 'succeeded' : 'failed' }]);
    expect((await live.client().get(`${signal}-kept`)).held).toBe(code === 0);
  });

  describe.for([
    ['once', 'monday'],
    ['keep', '1h'],
  ])('--%s, if the command leaves a process running,', ([flag, value]) => {
    /** The leftover ends with the input of `run`. It speaks once the command is gone. */
    const script = `exec 3<&0
      (while kill -0 $$ 2>/dev/null; do sleep 0.02; done; echo left; exec cat) <&3 &`;
    const job = (name: string, ...flags: string[]) =>
      start(name, `--${flag}`, value, ...flags, '--', 'sh', '-c', script);
    const hasSucceeded = async (name: string): Promise<boolean> =>
      (await outcomeOf(start(name, `--${flag}`, value, '--', 'echo', 'again'))).output !== 'again\n';

    it('holds the lock until that has ended', async ({ expect }) => {
      const started = job(`${flag}-finishes`, '--grace', '10m');
      await started.waitForOutput(/left/);
      expect(await live.client().get(`${flag}-finishes`)).toMatchObject({ held: true });
      started.process.stdin!.end('the last rows\n');
      expect(await outcomeOf(started)).toEqual({ code: 0, output: 'left\nthe last rows\n' });
      expect(await hasSucceeded(`${flag}-finishes`)).toBe(true);
    });

    it('fails if it has to end that, and names it', async ({ expect }) => {
      const started = start(
        `${flag}-cut`,
        `--${flag}`,
        value,
        '--grace',
        '100ms',
        '--',
        'sh',
        '-c',
        'sleep 600 &',
      );
      expect(await started.exited).toMatchObject({ code: 143 });
      expect(started.stderr).toMatch(/"(sleep|sh)" \(pid \d+\).*setsid.*--grace/);
      expect(await hasSucceeded(`${flag}-cut`)).toBe(false);
    });

    it('fails at a signal to stop meanwhile', async ({ expect }) => {
      const started = job(`${flag}-stopped`, '--grace', '10m');
      await started.waitForOutput(/left/);
      started.signal('SIGHUP');
      expect(await started.exited).toMatchObject({ code: 129 });
      expect(await hasSucceeded(`${flag}-stopped`)).toBe(false);
    });

    it('kills that at a loss', async ({ expect }) => {
      const started = job(`${flag}-lost`, '--grace', '10m');
      await started.waitForOutput(/left/);
      await live.client().forceRelease(`${flag}-lost`, { reason: 'test' });
      expect(await started.exited).toMatchObject({ code: 76 });
    });
  });

  it.for([
    [['--once', ''], /key of a firing/],
    [['--once', 'monday', '--shared'], /cannot be used with/],
    [['--once', 'monday', '--limit', '2'], /cannot be used with/],
  ] as const)('rejects %j', async ([flags, message]) => {
    const outcome = await outcomeOf(start('rejected', ...flags, '--', 'echo', 'ran'));
    expect(outcome).toEqual({ code: 64, output: expect.stringMatching(message) });
  });

  it('says once whom it waits for, and only if it waits', async () => {
    const lock = await live.client({ owner: 'web-1' }).acquire('announced', { mode: 'shared' });
    expect(await outcomeOf(start('announced', '--shared', '--', 'true'))).toEqual({ code: 0, output: '' });
    const waiting = start('announced', '--', 'true');
    await waiting.waitForOutput(/waiting/);
    await live.client().tryAcquire('announced', { waitMs: 50 });
    await lock.release();
    await waiting.exited;
    expect(waiting.stderr).toBe('holdfast: waiting for "announced", held by "web-1"\n');
  });

  it('outlasts an outage at its start if it has --wait or --once', async ({ onTestFinished }) => {
    const relay = await Relay.start(live.server.port);
    onTestFinished(() => relay.stop());
    relay.ownResponse = 'HTTP/1.1 502 Bad Gateway\r\ncontent-length: 0\r\n\r\n';
    const job = (...flags: string[]) => start('outage', '--url', relay.url, ...flags, '--', 'echo', 'ran');
    const patient = [job('--wait', '1h'), job('--once', 'monday')];
    // Its timeout starts last, so those of the others have passed when it gives up.
    await until(() => relay.ownResponses >= 8);
    expect(await job().exited).toMatchObject({ code: 69 });
    relay.ownResponse = undefined;
    for (const one of patient) expect([(await one.exited).code, one.stdout]).toEqual([0, 'ran\n']);
  });
});
