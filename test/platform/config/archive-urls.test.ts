import * as fc from 'fast-check';
import { Client } from 'pg';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { readSetup } from '../../../src/cli/doctor/setup.ts';
import { ConfigError } from '../../../src/platform/config/error.ts';
import { checkPostgresFlag, checkPostgresUrl } from '../../../src/platform/config/urls/postgres-url.ts';
import { parseS3Location } from '../../../src/platform/config/urls/s3-url.ts';

beforeEach(() => void vi.stubEnv('PGSSLMODE', undefined));
afterEach(() => void vi.unstubAllEnvs());

it('accepts a PostgreSQL URL unchanged', () => {
  for (const url of ['postgres://u:p@localhost:5432/audit', 'postgresql://db/audit?sslmode=require'])
    expect(checkPostgresUrl(url, '--postgres')).toBe(url);
});

it.for(['ssl=true', 'sslrootcert=ca.crt', 'sslnegotiation=direct'])(
  'takes %s as a demand for TLS',
  (query) => {
    const url = `postgres://u@db/audit?${query}`;
    expect(checkPostgresUrl(url, '--postgres')).toBe(url);
  },
);

it('rejects a password in the flag, where other users can see it', () => {
  for (const url of ['postgres://u:sesame@localhost/audit', 'postgres://u@localhost/audit?password=sesame'])
    expect(() => checkPostgresFlag(url)).toThrow(/^(?!.*sesame).*Set HOLDFAST_POSTGRES/);
  expect(checkPostgresFlag('postgres://u@localhost/audit')).toBe('postgres://u@localhost/audit');
});

it('rejects a URL for another machine without an sslmode, and names both choices', () => {
  expect(() => checkPostgresUrl('postgres://u:sesame@db/audit', '--postgres')).toThrow(
    /^(?!.*sesame).*sslmode=verify-full.*sslmode=disable/,
  );
  expect(() => checkPostgresFlag('postgres://u@db/audit')).toThrow('needs an sslmode');
});

it('lets the doctor name the setting that has the URL', () => {
  vi.stubEnv('HOLDFAST_POSTGRES', 'postgres://u@db/audit');
  expect(JSON.stringify(readSetup({}).findings)).toContain('HOLDFAST_POSTGRES names another machine');
  const { findings } = readSetup({ postgres: 'postgres://u@db/other' });
  expect(JSON.stringify(findings)).toContain('--postgres names another machine');
});

it('rejects exactly the URLs with which pg would use no TLS to another machine, unasked', async () => {
  const host = fc.constantFrom('db', 'localhost.example', '127.0.0.1', 'localhost', '[::1]', '%2Fsockets');
  const parameter = fc.constantFrom(
    ...['', 'disable', 'allow', 'verify-full', 'no-verify'].map((mode) => `sslmode=${mode}`),
    ...['', 'db', 'localhost', '/sockets'].map((name) => `host=${name}`),
    ...['', 'true', '1', '0', 'no-verify'].map((value) => `ssl=${value}`),
    // pg reads these files at once, but parses them only when it connects.
    ...['sslrootcert', 'sslcert', 'sslkey'].flatMap((name) => [
      `${name}=`,
      `${name}=${import.meta.filename}`,
    ]),
    'SSLMODE=verify-full',
  );
  const variable = fc.constantFrom(undefined, '', 'allow', 'disable', 'require');
  const property = fc.property(host, fc.array(parameter, { maxLength: 3 }), variable, (name, query, mode) => {
    vi.stubEnv('PGSSLMODE', mode);
    const url = `postgres://u@${name}/audit?${query.join('&')}`;
    // A client connects only when it is told to.
    const client = new Client({ connectionString: url });
    const isLocal = ['127.0.0.1', 'localhost', '::1', '/sockets'].includes(client.host);
    const last = (key: string): string | undefined => new URL(url).searchParams.getAll(key).at(-1);
    const isAsked =
      last('sslmode') === 'disable' || (last('ssl') === undefined ? mode === 'disable' : last('ssl') === '0');
    const check = (): string => checkPostgresUrl(url, '--postgres');
    if (client.ssl || isLocal || isAsked) expect(check()).toBe(url);
    else expect(check).toThrow('needs an sslmode');
  });
  await fc.assert(property, { numRuns: 500 });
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
