/** A holder that lost its lock writes late to a real PostgreSQL. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { Client } from 'pg';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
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
import { NEW_TOKEN, OLD_TOKEN, printed, raceDeposits, runPrinted, STALE } from '../deposits.ts';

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

async function createAccounts(type: string, balance: string): Promise<void> {
  await holder.query(`DROP TABLE IF EXISTS accounts;
    CREATE TABLE accounts (id bigint PRIMARY KEY, balance ${type}, fencing_token bigint);
    INSERT INTO accounts VALUES (7, ${balance})`);
}

const balance = async (): Promise<string> =>
  (await holder.query('SELECT balance::text FROM accounts')).rows[0].balance;

test.for([
  ['int', '100', '125'],
  ['bigint', '9007199254740993', '9007199254741018'],
  ['numeric(12,2)', '100.07', '125.07'],
  ['numeric', '0.000000000000000001', '25.000000000000000001'],
])("the guide's deposit is exact on a column of %s", async ([type, before, after]) => {
  await createAccounts(type, before);
  await runPrinted(printed('PostgreSQL')[0], { client: holder, lock: { fencingToken: NEW_TOKEN } });
  expect(await balance()).toBe(after);
});

test('arithmetic on a column does not compile, and a bigint key gets its StaleTokenError', async () => {
  await createAccounts('bigint', '100');
  const row = { table: 'accounts', where: { id: 7n } };
  await fencedUpdate(holder, { ...row, set: {}, fencingToken: NEW_TOKEN });
  const deposit = fencedUpdate(late, {
    ...row,
    // @ts-expect-error -- the column may be a string
    set: (account) => ({ balance: account.balance + 25 }),
    fencingToken: OLD_TOKEN,
  });
  await expect(deposit).rejects.toMatchObject(STALE);
});

test("the guide's HTTP service loses no deposit in two processes", async () => {
  await createAccounts('bigint', '100');
  const [writer, service] = printed('HTTP');
  const start = async (pool: Client): Promise<string> => {
    const app = express();
    await runPrinted(service, { app, express, pool });
    const listener = app.listen(0, '127.0.0.1');
    onTestFinished(() => listener.close().closeAllConnections());
    await once(listener, 'listening');
    return `127.0.0.1:${(listener.address() as AddressInfo).port}`;
  };
  const hosts = { [OLD_TOKEN]: await start(late), [NEW_TOKEN]: await start(holder) };
  const result = await raceDeposits((fencingToken, stall) =>
    runPrinted(writer.replace('accounts.internal', hosts[fencingToken]), {
      lock: { fencingToken },
      fetch: async (url: string, init: RequestInit) => {
        if (init.method === 'PUT') await stall(0);
        return fetch(url, init);
      },
    }),
  );
  expect([String(result), await balance()]).toEqual([expect.stringContaining('is stale'), '125']);
});

/** The guide's statements. Resolves with whether the change was written. */
async function depositInSql(client: Client, token: number, change: (balance: number) => Promise<number>) {
  const [store, read, update] = printed('SQL in any language')[0].split(';');
  const run = (sql: string, values: Record<string, number> = {}) =>
    client.query(sql.replaceAll(/:(\w+)/g, (_, name) => String({ id: 7, token, ...values }[name as 'id'])));
  await run(store);
  const [row] = (await run(read)).rows;
  return (
    row !== undefined && (await run(update, { balance: await change(Number(row.balance)) })).rowCount === 1
  );
}

test("the guide's SQL accepts a row without a token, and rejects the late writer", async () => {
  await createAccounts('bigint', '100');
  const result = await raceDeposits((token, change) =>
    depositInSql(token === OLD_TOKEN ? late : holder, token, change),
  );
  expect([result, await balance()]).toEqual([false, '125']);
});

test('under REPEATABLE READ, the next holder fails after the commit of an old transaction, and can retry', async () => {
  await createAccounts('bigint', '100');
  const add = (amount: number) => async (before: number) => before + amount;
  await late.query('BEGIN');
  await depositInSql(late, OLD_TOKEN, add(10));
  await holder.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
  const failed = expect(depositInSql(holder, NEW_TOKEN, add(25))).rejects.toMatchObject({ code: '40001' });
  await late.query('COMMIT');
  await failed;
  await holder.query('ROLLBACK');
  await depositInSql(holder, NEW_TOKEN, add(25));
  expect(await balance()).toBe('135');
});
