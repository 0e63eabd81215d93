import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';
import { checkPostgresFlag, checkPostgresUrl } from '../../../src/platform/config/urls/postgres-url.ts';
import { parseS3Location } from '../../../src/platform/config/urls/s3-url.ts';

it('accepts a PostgreSQL URL unchanged', () => {
  for (const url of ['postgres://u:p@db:5432/audit', 'postgresql://db/audit?sslmode=require'])
    expect(checkPostgresUrl(url, '--postgres')).toBe(url);
});

it('rejects a password in the flag, where other users can see it', () => {
  for (const url of ['postgres://u:sesame@db/audit', 'postgres://u@db/audit?password=sesame'])
    expect(() => checkPostgresFlag(url)).toThrow(/^(?!.*sesame).*Set HOLDFAST_POSTGRES/);
  expect(checkPostgresFlag('postgres://u@db/audit')).toBe('postgres://u@db/audit');
});

it('rejects other addresses, and never shows a password', async () => {
  const scheme = fc.constantFrom('mysql', 'postgres', 'postgres ', 'http', '');
  const password = fc.stringMatching(/^[\w/@:?#%-]{0,20}$/).map((text) => `secret${text}secret`);
  await fc.assert(
    fc.property(scheme, password, fc.constantFrom('db', 'db:x', ''), (kind, secret, host) => {
      try {
        checkPostgresUrl(`${kind}://user:${secret}@${host}`, '--postgres');
      } catch (error) {
        expect(error).toBeInstanceOf(ConfigError);
        expect((error as Error).message).not.toContain('secret');
      }
    }),
  );
});

it('parses S3 locations', () => {
  expect(parseS3Location('s3://bucket', undefined)).toEqual({
    bucket: 'bucket',
    prefix: '',
    endpoint: undefined,
  });
  expect(parseS3Location('s3://bucket/a/b/', 'http://127.0.0.1:7070')).toMatchObject({ prefix: 'a/b/' });
  for (const wrong of ['bucket', 's3://', 's3://B_', 'https://bucket/a', 's3://bucket?x'])
    expect(() => parseS3Location(wrong, undefined)).toThrow('--s3 is');
  for (const wrong of ['s3.example.com', 'https://user:secret@host', 'https://host/path'])
    expect(() => parseS3Location('s3://bucket', wrong)).toThrow('--s3-endpoint is');
  expect(parseS3Location('s3://bucket', undefined, 'STANDARD_IA').storageClass).toBe('STANDARD_IA');
  expect(() => parseS3Location('s3://bucket', undefined, 'iceberg')).toThrow(
    '--s3-storage-class is "iceberg"; allowed: ',
  );
});
