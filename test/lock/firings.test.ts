import { describe, expect, test } from 'vitest';
import { describeCheckpoint, describeEntry } from '../../src/lock/journal/dump.ts';
import { CHUNK_BYTES_MIN, encodeCheckpoint } from '../../src/lock/journal/checkpoint.ts';
import { UndoLog } from '../../src/lock/journal/undo.ts';
import { readCheckpoint, readJournalEntry } from './journal/documented-reader.ts';
import { JobsRig } from './jobs-rig.ts';

const DAY_MS = 86_400_000;

describe('a firing', () => {
  test('runs until it has succeeded, and then never again', () => {
    const rig = new JobsRig();
    expect(rig.start('a', 'mon').status).toBe(201);
    expect(rig.end('a', 'failed').status).toBe(204);
    expect(rig.start('b', 'mon').status).toBe(201);
    expect(rig.records()).toEqual(['mon running 2 b']);
    expect(rig.end('b', 'succeeded').status).toBe(204);
    expect(rig.start('c', 'mon').code).toBe('already_succeeded');
    expect(rig.start('c', 'tue').status).toBe(201);
    expect(rig.start('d', 'mon', { waitMs: 1_000 }).code).toBe('already_succeeded');
    expect(rig.records()).toEqual(['tue running 1 c', 'mon succeeded 2 b']);
  });

  test.each(['expiry', 'force', 'release'] as const)('is lost if its claim ends by %s', (how) => {
    const rig = new JobsRig();
    rig.start('a', 'mon', { ttlMs: 1_000 });
    if (how === 'expiry') rig.pass(2_000);
    else rig.run({ kind: how, name: 'job', token: 'a' });
    expect(rig.records()).toEqual(['mon lost 1 a']);
    expect(rig.slot.count).toBe(0);
  });

  test('takes a late success only from its last attempt and that principal', () => {
    const rig = new JobsRig();
    for (const token of ['a', 'b']) {
      rig.start(token, 'mon', { ttlMs: 1_000, principal: 'web' });
      rig.pass(2_000);
    }
    expect(rig.end('a', 'succeeded', { principal: 'web' }).code).toBe('not_held');
    expect(rig.end('b', 'succeeded', { principal: 'other' }).code).toBe('not_held');
    expect(rig.end('b', 'succeeded', { principal: 'web' }).status).toBe(204);
    expect(rig.end('b', 'succeeded', { principal: 'web' })).toMatchObject({ status: 204, changed: false });
    expect(rig.end('b', 'failed', { principal: 'web' }).code).toBe('not_held');
  });

  test('is not granted if a release with an outcome has overtaken its acquire', () => {
    const rig = new JobsRig();
    expect(rig.end('a', 'failed').code).toBe('not_held');
    expect(rig.start('a', 'mon').code).toBe('not_held');
  });

  test('is part of what a retry must repeat, and an ordinary claim has no outcome', () => {
    const rig = new JobsRig();
    rig.start('a', 'mon');
    expect(rig.start('a', 'mon').status).toBe(200);
    expect(rig.start('a', 'tue').code).toBe('idempotency_mismatch');
    expect(rig.run({ kind: 'acquire', name: 'job', token: 'a' }).code).toBe('idempotency_mismatch');
    rig.run({ kind: 'acquire', name: 'plain', token: 'p' });
    expect(rig.start('p', 'mon', { name: 'plain' }).code).toBe('idempotency_mismatch');
    expect(rig.end('p', 'succeeded', { name: 'plain' })).toMatchObject({
      code: 'bad_request',
      changed: false,
    });
  });

  test('ends 1,000 waits when it succeeds, although no entry holds them all, and grants none of them', () => {
    const rig = new JobsRig();
    rig.start('a', 'mon');
    for (let attempt = 1; attempt <= 1_000; attempt++)
      rig.start(`w${attempt}`, attempt === 500 ? 'tue' : 'mon', { waitMs: 9_000, attempt });
    rig.end('a', 'succeeded');
    const told = rig.notifications.map(({ what, of, more }) => (what === 'granted' ? of : more));
    expect(told).toEqual([...Array<string>(999).fill('already_succeeded'), 500]);
  });

  test('tells a waiter that was away during its success when that returns', () => {
    const rig = new JobsRig();
    rig.start('a', 'mon');
    rig.start('b', 'mon', { waitMs: 9_000, attempt: 1 });
    rig.takeOver();
    rig.end('a', 'succeeded');
    expect(rig.start('b', 'mon', { waitMs: 9_000, attempt: 2 }).code).toBe('already_succeeded');
    expect(rig.slot.count).toBe(0);
  });

  test('that is skipped while it runs stays a success, whatever its holder reports', () => {
    const rig = new JobsRig();
    rig.start('a', 'mon');
    expect(rig.run({ kind: 'jobReset', name: 'job', firing: 'mon' }).code).toBe('lock_held');
    expect(rig.run({ kind: 'jobSkip', name: 'job', firing: 'mon' }).status).toBe(204);
    expect(rig.end('a', 'failed').status).toBe(204);
    expect(rig.records()).toEqual(['mon succeeded 1 a']);
  });
});

describe('a skip', () => {
  const skip = (rig: JobsRig, firing: string): unknown => rig.run({ kind: 'jobSkip', name: 'job', firing });
  const jobOf = (rig: JobsRig) => rig.slot.jobs!.jobs.get('job')!;

  test("keeps an attempt's times and owner", () => {
    const rig = new JobsRig();
    rig.start('a', 'mon');
    rig.pass(500);
    rig.end('a', 'failed');
    const { startedAt, endedAt } = jobOf(rig).newest!;
    rig.pass(60_000);
    skip(rig, 'mon');
    skip(rig, 'sun');
    rig.takeOver();
    rig.handOver();
    expect(jobOf(rig).find('mon')).toMatchObject({
      outcome: 'succeeded',
      isSkipped: true,
      owner: 'a',
      startedAt,
      endedAt,
    });
    expect(jobOf(rig).find('sun')).toMatchObject({ outcome: 'succeeded', isSkipped: true });
    const { records } = readCheckpoint(
      encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN).map((one) => Buffer.from(one)),
    );
    expect(records.filter(({ kind }) => kind === 'firing')).toMatchObject([{ outcome: 4 }, { outcome: 1 }]);
  });

  test('of a running attempt records when that attempt ends', () => {
    const rig = new JobsRig();
    rig.start('a', 'mon');
    skip(rig, 'mon');
    rig.pass(700);
    rig.end('a', 'failed');
    const { startedAt, endedAt } = jobOf(rig).newest!;
    expect(endedAt - startedAt).toBe(700);
  });

  test("counts as the job's success only if it leaves no failure behind", () => {
    const rig = new JobsRig();
    rig.start('a', 'mon');
    rig.end('a', 'failed');
    skip(rig, 'sun');
    expect(jobOf(rig)).toMatchObject({ isFailing: true, lastSuccessAt: 0 });
    rig.pass(500);
    skip(rig, 'mon');
    expect(jobOf(rig)).toMatchObject({ isFailing: false, lastSuccessAt: rig.observer.wallMs() });
  });
});

describe('records', () => {
  test("without a keep, the last 100 outlast their day, and the older ones don't", () => {
    const rig = new JobsRig();
    for (let week = 1; week <= 103; week++) rig.succeed(`week ${week}`);
    rig.pass(DAY_MS - 1);
    expect(rig.records()).toHaveLength(103);
    rig.pass(400 * DAY_MS);
    expect(rig.records()).toHaveLength(100);
    expect(rig.start('a', 'week 4').code).toBe('already_succeeded');
    expect(rig.start('a', 'week 3').status).toBe(201);
  });

  test('a full room rejects long histories first, then new jobs, but never a firing that has a record', () => {
    const rig = new JobsRig();
    for (let i = 0; i <= 100; i++) rig.succeed(`k${i}`, { name: 'busy' });
    rig.start('a', 'mon');
    rig.end('a', 'failed');
    const admitted = (fullness: number): string[] => {
      rig.fullness = fullness;
      const names = ['busy', `new ${fullness}`, 'job'];
      return names.filter((name) => rig.succeed(`at ${fullness}`, { name }) !== 'quota_exceeded');
    };
    expect([0.7, 0.8, 0.9, 1].map(admitted)).toEqual([
      ['busy', 'new 0.7', 'job'],
      ['new 0.8', 'job'],
      ['job'],
      [],
    ]);
    expect(rig.start('b', 'mon').status).toBe(201);
    expect(rig.run({ kind: 'acquire', name: 'lock', token: 'c' }).status).toBe(201);
  });

  test('are stored as docs/internals/journal.md says, and a dump shows them', () => {
    const rig = new JobsRig();
    rig.succeed('März', { name: 'team\0job', keepMs: 5_000 });
    rig.seal();
    const chunks = encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN);
    const stored = { key: 'März', outcome: 1, attempts: 1, keepMs: 5_000, keptUntil: 5_001 };
    expect(readCheckpoint(chunks.map((chunk) => Buffer.from(chunk))).records).toContainEqual(
      expect.objectContaining({ kind: 'firing', ...stored }),
    );
    expect(rig.entries.flatMap(readJournalEntry)).toContainEqual(
      expect.objectContaining({ kind: 'jobs', firing: expect.objectContaining(stored) }),
    );
    const shown = { key: 'März', outcome: 'succeeded', endedAt: '2027-01-15T08:00:01.000Z' };
    expect(describeCheckpoint(chunks)).toContainEqual(expect.objectContaining(shown));
    expect(rig.entries.flatMap(describeEntry)).toContainEqual(
      expect.objectContaining({ ...shown, namespace: 'team', name: 'job' }),
    );
  });

  test('a change that may not be committed is never kept by an undo', () => {
    const rig = new JobsRig();
    rig.run({ kind: 'jobSkip', name: 'job', firing: 'mon' });
    rig.seal();
    expect(new UndoLog(rig.decided).undo(rig.slot)).toBe(false);
  });
});
