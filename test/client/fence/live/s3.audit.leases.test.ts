/** A holder that lost its lock writes late to a real S3 server. */
import { S3 } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { works } from '../../../../src/cli/dev/programs/provide.ts';
import { fencedPut, type S3Client, type S3Reader } from '../../../../src/client/fence/index.ts';
import { temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { startIfInstalled } from '../../../../harness/servers/installed.ts';
import { startS3, type S3Server } from '../../../../harness/servers/s3.ts';
import { NEW_TOKEN, printed, raceDeposits, runPrinted, STALE } from '../deposits.ts';

const ACCOUNT = { Bucket: 'accounts', Key: 'account 1.json' };
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: S3Server | undefined;
let s3: S3;

beforeAll(async () => {
  folder = await temporaryFolder();
  server = await startIfInstalled(
    'GO, which builds an S3 server',
    () => works('go', ['version']),
    () => startS3(folder.path),
  );
  if (server === undefined) return;
  s3 = new S3(server.client);
  await s3.createBucket({ Bucket: ACCOUNT.Bucket });
});

afterAll(async () => {
  s3?.destroy();
  await server?.stop();
  await folder.remove();
});

beforeEach(async ({ skip }) => {
  skip(server === undefined, 'no S3 server');
  await s3.deleteObject(ACCOUNT);
});

async function account(): Promise<unknown> {
  const { Body } = await s3.getObject(ACCOUNT);
  return JSON.parse(await Body!.transformToString());
}

/** A client that stalls between its read and its write, while `meanwhile` runs. */
function stalled(meanwhile: () => Promise<void>): S3Client {
  let hasStalled = false;
  return {
    async headObject(input) {
      const head = await s3.headObject(input);
      if (!hasStalled) await meanwhile();
      hasStalled = true;
      return head;
    },
    putObject: (input) => s3.putObject(input),
  };
}

test('without the fence a late writer corrupts the object', async () => {
  await s3.putObject({ ...ACCOUNT, Body: '{"owner":"new"}' });
  await s3.putObject({ ...ACCOUNT, Body: '{"owner":"late"}' });
  expect(await account()).toEqual({ owner: 'late' });
});

test('with the fence the late writer is rejected, and the holder can continue', async () => {
  await fencedPut(s3, ACCOUNT, 10, { owner: 'new' });
  const late = fencedPut(s3, ACCOUNT, 9, { owner: 'late' });
  await expect(late).rejects.toMatchObject({ code: 'stale_fencing_token', highestToken: 10 });
  expect(await account()).toEqual({ owner: 'new', fencingToken: 10 });
  await fencedPut(s3, ACCOUNT, 10, { owner: 'same holder' });
  expect(await account()).toEqual({ owner: 'same holder', fencingToken: 10 });
});

test('a writer that stalls between its check and its write is rejected too', async () => {
  await fencedPut(s3, ACCOUNT, 8, { owner: 'nobody' });
  const client = stalled(() => fencedPut(s3, ACCOUNT, 10, { owner: 'new' }));
  await expect(fencedPut(client, ACCOUNT, 9, { owner: 'late' })).rejects.toMatchObject({ highestToken: 10 });
  expect(await account()).toEqual({ owner: 'new', fencingToken: 10 });
});

test('the late writer is rejected even if the object has returned to the value that it read', async () => {
  await fencedPut(s3, ACCOUNT, 8, { owner: 'nobody' });
  const client = stalled(async () => {
    await fencedPut(s3, ACCOUNT, 10, { owner: 'new' });
    await fencedPut(s3, ACCOUNT, 10, { owner: 'nobody' });
  });
  await expect(fencedPut(client, ACCOUNT, 9, { owner: 'late' })).rejects.toMatchObject({ highestToken: 10 });
  expect(await account()).toEqual({ owner: 'nobody', fencingToken: 10 });
});

test('a holder retries when another write comes first, even if the object did not exist', async () => {
  let tries = 0;
  const racing: S3Client = {
    async headObject(input) {
      const head = s3.headObject(input);
      await head.catch(() => undefined);
      if (++tries === 1) await fencedPut(s3, ACCOUNT, 9, { owner: 'before' });
      return head;
    },
    putObject: (input) => s3.putObject(input),
  };
  await fencedPut(racing, ACCOUNT, 10, { owner: 'new' });
  expect(await account()).toEqual({ owner: 'new', fencingToken: 10 });
  expect(tries).toBe(2);
});

interface Account {
  readonly balance?: number;
}

test.for([100, undefined])(
  'a write between the next holder’s read and write is rejected: from %s',
  async (first) => {
    if (first) await s3.putObject({ ...ACCOUNT, Body: JSON.stringify({ balance: first }) });
    const late = await raceDeposits((token, change) =>
      fencedPut<Account>(s3, ACCOUNT, token, async ({ balance = 0 }) => ({ balance: await change(balance) })),
    );
    expect(late).toMatchObject(STALE);
    expect(await account()).toEqual({ balance: (first ?? 0) + 25, fencingToken: NEW_TOKEN });
  },
);

test('a change is applied once if the SDK sends each write twice', async () => {
  await fencedPut(s3, ACCOUNT, 9, { balance: 100 });
  const resending: S3Client & S3Reader = {
    headObject: (input) => s3.headObject(input),
    getObject: (input) => s3.getObject(input),
    putObject: (input) => s3.putObject(input).then(() => s3.putObject(input)),
  };
  await fencedPut<Account>(resending, ACCOUNT, 10, ({ balance }) => ({ balance: balance! + 25 }));
  expect(await account()).toEqual({ balance: 125, fencingToken: 10 });
});

test('a function that returns nothing, or an object that is no document, destroys no data', async () => {
  await fencedPut(s3, ACCOUNT, 9, { balance: 100 });
  await expect(fencedPut(s3, ACCOUNT, 10, () => undefined as never)).rejects.toThrow('must be an object');
  expect(await account()).toEqual({ balance: 100, fencingToken: 10 });
  await s3.putObject({ ...ACCOUNT, Body: '[1]' });
  await expect(fencedPut(s3, ACCOUNT, 10, () => ({}))).rejects.toThrow('is not a JSON object');
  expect(await account()).toEqual([1]);
});

test('other errors of S3 reach the caller', async () => {
  const nowhere = { Bucket: 'nowhere', Key: 'x' };
  await expect(fencedPut(s3, nowhere, 1, {})).rejects.toMatchObject({ name: 'NoSuchBucket' });
  await expect(fencedPut(s3, ACCOUNT, 0, {})).rejects.toThrow(RangeError);
});

test("the guide's deposit adds to a number or a string, and rounds no other field", async () => {
  const code = printed('S3')[0].replace('account-7.json', ACCOUNT.Key);
  const depositOn = async (Body: string): Promise<void> => {
    await s3.putObject({ ...ACCOUNT, Body });
    await runPrinted(code, { s3, lock: { fencingToken: NEW_TOKEN } });
  };
  for (const balance of ['100', '"100.00"']) {
    await depositOn(`{"balance":${balance},"note":"\\"9007199254740993"}`);
    expect(await account()).toEqual({ balance: 125, note: '"9007199254740993', fencingToken: NEW_TOKEN });
  }
  await expect(depositOn('{"id":9007199254740993}')).rejects.toThrow('would round');
  expect(await (await s3.getObject(ACCOUNT)).Body!.transformToString()).toBe('{"id":9007199254740993}');
});
