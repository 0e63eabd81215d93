/** `holdfast doctor` against real Kafka, PostgreSQL and S3 servers, which the tests share. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { ListObjectsV2Command, S3Client } from '@aws-sdk/client-s3';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { TestKafka, WITH_ACLS } from '../../../harness/servers/kafka.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { type S3Server, startS3 } from '../../../harness/servers/s3.ts';
import { doctor, matching, type Report } from './report.ts';
import { until } from '../../../harness/patience.ts';

describe.skipIf(kafkaMissing || postgresMissing)(
  'holdfast doctor with the systems of the audit trail',
  () => {
    let folder: Awaited<ReturnType<typeof temporaryFolder>>;
    let kafka: TestKafka;
    let postgres: PostgresServer;
    let s3: S3Server;
    beforeAll(async () => {
      folder = await temporaryFolder();
      await Promise.all([
        TestKafka.startEmpty({ lines: WITH_ACLS }).then((started) => (kafka = started)),
        startPostgres(folder.path).then((started) => (postgres = started)),
        startS3(join(folder.path, 's3')).then((started) => (s3 = started)),
      ]);
      await s3.createBucket('audit');
    });
    afterAll(async () => {
      await Promise.all([kafka?.stop(), postgres?.stop(), s3?.stop()]);
      await folder.remove();
    });

    function run(args: readonly string[], env: Record<string, string> = {}): Promise<Report> {
      const { endpoint, credentials } = s3.client;
      return doctor(args, folder.path, {
        HOLDFAST_S3_ENDPOINT: endpoint,
        AWS_ACCESS_KEY_ID: credentials.accessKeyId,
        AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
        AWS_REGION: 'us-east-1',
        AWS_EC2_METADATA_DISABLED: 'true',
        ...env,
      });
    }

    async function sql(...statements: readonly string[]): Promise<unknown[]> {
      const client = new pg.Client(postgres.url);
      await client.connect();
      let rows: unknown[] = [];
      for (const statement of statements) rows = (await client.query(statement)).rows;
      await client.end();
      return rows;
    }

    const sink = (): string[] => [
      '--kafka',
      kafka.address,
      '--postgres',
      postgres.url,
      '--s3',
      's3://audit/a',
    ];

    it('passes on new servers, and creates no topic, group, schema or object', async () => {
      const report = await run(sink());
      expect(report.checks.filter(({ status }) => status !== 'ok')).toEqual([]);
      expect(report.checks.map(({ check }) => check).join(' ')).toBe(
        'settings kafka.broker kafka.topic kafka.topic kafka.group kafka.group ' +
          'postgres.reachable postgres.database postgres.permissions s3.reachable s3.permissions',
      );
      expect(await kafka.administer((admin) => admin.listTopics({ includeInternals: true }))).toEqual([]);
      expect(await sql(`SELECT FROM pg_namespace WHERE nspname LIKE 'holdfast%'`)).toEqual([]);
      const client = new S3Client(s3.client);
      onTestFinished(() => client.destroy());
      expect((await client.send(new ListObjectsV2Command({ Bucket: 'audit' }))).KeyCount).toBe(0);
    });

    it('names missing Kafka permissions and harmful topic settings', async () => {
      await kafka.administer(async (admin) => {
        const configs = (name: string, value: string) => [{ name, value }];
        await admin.createTopics({
          topics: ['holdfast.audit'],
          configs: configs('cleanup.policy', 'compact'),
        });
        await admin.createTopics({
          topics: ['holdfast.heads'],
          configs: configs('max.message.bytes', '20000'),
        });
        await admin.createTopics({ topics: ['holdfast.refusals'] });
      });
      await kafka.deny('WRITE', 'TOPIC', 'holdfast.refusals');
      await kafka.deny('READ', 'GROUP', 'holdfast-audit-sink');
      // A broker applies new ACLs a moment after it has acknowledged them.
      await until(async () => {
        expect((await run([...sink(), '--data', 'data'])).lines('kafka')).toEqual(
          matching(
            /^ok /,
            /^fail holdfast.audit: compaction.*cleanup.policy=delete/,
            /^warn holdfast.heads: max.message.bytes is 20000/,
            /^fail holdfast.refusals: the permission Write is missing/,
            /^fail holdfast-audit-sink: the permission Read is missing/,
            /^ok holdfast-audit-heads/,
          ),
        );
      });
    });

    it('names a wrong encoding and missing permissions in PostgreSQL', async () => {
      await sql(`CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0`, 'CREATE ROLE sink LOGIN');
      const as = async (database: string): Promise<string[]> =>
        (await run(['--postgres', `postgres://sink@127.0.0.1:${postgres.port}/${database}`])).lines(
          'postgres',
        );
      expect(await as('latin')).toEqual(
        matching(/^ok /, /^fail .*LATIN1.*UTF8/, /^fail .*GRANT CREATE ON DATABASE latin TO sink/),
      );
      await sql('CREATE SCHEMA holdfast_audit AUTHORIZATION sink', 'CREATE TABLE holdfast_audit.events ()');
      expect(await as('postgres')).toEqual(
        matching(/^ok /, /^ok /, /^fail .*events belongs to another role/),
      );
    });

    it('names a missing bucket and wrong credentials', async () => {
      const [missing, wrong] = await Promise.all([
        run(['--s3', 's3://other']),
        run(['--s3', 's3://audit'], { AWS_SECRET_ACCESS_KEY: 'sesame' }),
      ]);
      expect(missing.lines('s3')).toEqual(matching(/^fail .*create the bucket/));
      expect(wrong.lines('s3')).toEqual(matching(/^fail .*check the credentials/));
    });

    it('names a storage class that the server lacks, and a read-only bucket', async () => {
      // The real server has every class, and a single user.
      const server = createServer(({ method, url = '', headers }, response) => {
        const error = (status: number, code: string) =>
          response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${code}</Message></Error>`);
        if (method === 'GET') response.end('<ListBucketResult></ListBucketResult>');
        else if (method === 'HEAD') response.writeHead(404).end();
        else if (url.startsWith('/locked')) error(403, 'AccessDenied');
        else error(400, headers['x-amz-storage-class'] === 'STANDARD' ? 'BadDigest' : 'InvalidStorageClass');
      });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void server.close());
      const env = { HOLDFAST_S3_ENDPOINT: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
      const cases = ['s3://audit', 's3://audit --s3-storage-class GLACIER', 's3://locked'];
      const reports = await Promise.all(cases.map((words) => run(['--s3', ...words.split(' ')], env)));
      expect(reports.flatMap((report) => report.lines('s3.permissions'))).toEqual(
        matching(
          /^warn .*no storage class GLACIER/,
          /^fail .*no storage class GLACIER/,
          /^fail .*403.*s3:PutObject/,
        ),
      );
    });
  },
);
