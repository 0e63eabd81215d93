/** A holder that lost its lock writes late to a real PostgreSQL. */
import { Client } from 'pg';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { PostgresServer } from '../../../../src/cli/dev/servers/postgres.ts';
import {
  fencedUpdate,
  fenceTransaction,
  POSTGRES_FENCE_TABLE,
  PostgresTokens,
  StaleTokenError,
} from '../../../../src/client/fence/index.ts';
import { temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { postgresMissing } from '../../../servers/missing/postgres.ts';
import { startPostgres } from '../../../../harness/servers/postgres.ts';
import { NEW_TOKEN, OLD_TOKEN, raceDeposits, STALE } from '../deposits.ts';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: PostgresServer | undefined;
let late: Client;
let holder: Client;

beforeAll(async () => {
  folder = await temporaryFolder();
  if (postgresMissing) return;
  server = await startPostgres(folder.path);
  const connectionString = server.url;
  const connect = async (): Promise<Client> => {
    const client = new Client({ connectionString });
    await client.connect();
    return client;
  };
  [late, holder] = [await connect(), await connect()];
  await holder.query(POSTGRES_FENCE_TABLE);
  await holder.query(
    'CREATE TABLE "Account" (id int PRIMARY KEY, owner text, balance int, fencing_token bigint)',
  );
});

afterAll(async () => {
  await Promise.all([late?.end(), holder?.end()]);
  await server?.stop();
  await folder.remove();
});

beforeEach(async ({ skip }) => {
  skip(server === undefined, 'no PostgreSQL');
  await holder.query(`TRUNCATE "Account", holdfast_fence`);
  await holder.query(`INSERT INTO "Account" VALUES (1, 'nobody', 100)`);
});

const write = (client: Client, owner: string): Promise<unknown> =>
  client.query('UPDATE "Account" SET owner = $1 WHERE id = 1', [owner]);

async function owner(): Promise<string> {
  return (await holder.query<{ owner: string }>('SELECT owner FROM "Account"')).rows[0].owner;
}

test('without a fence a late writer corrupts the data', async () => {
  await write(holder, 'new');
  await write(late, 'late');
  expect(await owner()).toBe('late');
});

test('a guarded update rejects the late writer', async () => {
  const update = (client: Client, name: string, fencingToken: number): Promise<boolean> =>
    fencedUpdate(client, { table: 'Account', where: { id: 1 }, set: { owner: name }, fencingToken });
  expect(await update(holder, 'new', 10)).toBe(true);
  await expect(update(late, 'late', 9)).rejects.toMatchObject({
    code: 'stale_fencing_token',
    highestToken: 10,
  });
  expect(await owner()).toBe('new');
  expect(await update(holder, 'same holder', 10)).toBe(true);
  expect(await owner()).toBe('same holder');
});

test('a guarded update reports a missing row, and never writes to all rows', async () => {
  const update = { table: ['public', 'Account'], set: { owner: 'x' }, fencingToken: 1 };
  expect(await fencedUpdate(holder, { ...update, where: { id: 2 } })).toBe(false);
  await expect(fencedUpdate(holder, { ...update, where: {} })).rejects.toThrow(TypeError);
  const strange = { '" = 1 OR 1 = 1 --': 1 };
  await expect(fencedUpdate(holder, { ...update, where: strange })).rejects.toThrow('does not exist');
  expect(await owner()).toBe('nobody');
});

const ROW = { table: 'Account', where: { id: 1 } };
const rows = async (): Promise<unknown[]> => (await holder.query('SELECT * FROM "Account" ORDER BY id')).rows;

test('a write between the next holder’s read and write is rejected', async () => {
  const result = await raceDeposits((fencingToken, change) =>
    fencedUpdate(fencingToken === OLD_TOKEN ? late : holder, {
      ...ROW,
      set: async (row) => ({ ...row, balance: await change(row['balance'] as number) }),
      fencingToken,
    }),
  );
  expect(result).toMatchObject(STALE);
  expect(await rows()).toEqual([{ id: 1, owner: 'nobody', balance: 125, fencing_token: String(NEW_TOKEN) }]);
});

test('the function is not called for a stale token, a missing row or several rows', async () => {
  const set = (): never => expect.unreachable();
  await fencedUpdate(holder, { ...ROW, set: {}, fencingToken: NEW_TOKEN });
  await expect(fencedUpdate(late, { ...ROW, set, fencingToken: OLD_TOKEN })).rejects.toMatchObject(STALE);
  expect(await fencedUpdate(holder, { ...ROW, where: { id: 2 }, set, fencingToken: 1 })).toBe(false);
  await holder.query(`INSERT INTO "Account" VALUES (2, 'nobody', 5)`);
  const both = { ...ROW, where: { owner: 'nobody' }, set, fencingToken: NEW_TOKEN };
  await expect(fencedUpdate(holder, both)).rejects.toThrow('one row, but matches 2');
});

test.for([
  ['owner', 'operator does not exist'],
  ['balance', 'out of range'],
])('the column %s, which is no bigint, is an error', async ([column, message]) => {
  await expect(fencedUpdate(holder, { ...ROW, column, set: {}, fencingToken: NEW_TOKEN })).rejects.toThrow(
    message,
  );
  expect(await rows()).toMatchObject([{ owner: 'nobody', balance: 100 }]);
});

test('a fenced transaction rejects the late writer', async () => {
  await holder.query('BEGIN');
  await fenceTransaction(holder, 'account-1', 10);
  await write(holder, 'new');
  await holder.query('COMMIT');
  await late.query('BEGIN');
  await expect(fenceTransaction(late, 'account-1', 9)).rejects.toThrow(StaleTokenError);
  await late.query('ROLLBACK');
  expect(await owner()).toBe('new');
});

test('a writer that passed the fence before it lost its lock commits first, not last', async () => {
  await late.query('BEGIN');
  await fenceTransaction(late, 'account-1', 9);
  await holder.query('BEGIN');
  const passed = fenceTransaction(holder, 'account-1', 10).then(() => write(holder, 'new'));
  await write(late, 'late');
  await late.query('COMMIT');
  await passed;
  await holder.query('COMMIT');
  expect(await owner()).toBe('new');
});

test('the fence fails outside a transaction', async () => {
  await expect(fenceTransaction(holder, 'account-1', 1)).rejects.toThrow('transaction block');
});

test('the table keeps tokens for the HTTP middleware', async () => {
  const tokens = new PostgresTokens(holder);
  expect(await tokens.raise('account-1', Number.MAX_SAFE_INTEGER)).toBe(Number.MAX_SAFE_INTEGER);
  expect(await tokens.raise('account-1', 1)).toBe(Number.MAX_SAFE_INTEGER);
  await expect(tokens.raise('account-1', 0)).rejects.toThrow(RangeError);
});

test('neighbouring tokens of 16 digits, as after a restore, are told apart', async () => {
  const highestToken = 1_798_441_234_567_891;
  const update = (fencingToken: number) =>
    fencedUpdate(holder, { table: 'Account', where: { id: 1 }, set: { owner: 'a' }, fencingToken });
  await holder.query('BEGIN');
  for (const fence of [update, (token: number) => fenceTransaction(holder, 'account-1', token)]) {
    await fence(highestToken - 1);
    await fence(highestToken);
    await expect(fence(highestToken - 1)).rejects.toMatchObject({ highestToken });
  }
  await holder.query('ROLLBACK');
});
