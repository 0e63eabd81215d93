import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';
import { makeKey, readKeysFile } from '../../../src/platform/config/access/keys.ts';
import { POSTGRES_URL } from '../../../src/platform/config/urls/postgres-url.ts';
import { redact, redactingReplacer } from '../../../src/platform/config/redact.ts';
import { REDIS_URLS } from '../../../src/platform/config/urls/redis-url.ts';
import { type Flags, readSettings, SETTINGS } from '../../../src/platform/config/settings.ts';
import { readShardsFile } from '../../../src/platform/config/shards.ts';
import { useFolder } from '../../folder.ts';

/** Every secret below contains this. */
const MARK = 'Zq7Xv9';
const KEY = `hf_k3v9x2m7qa_${MARK}${'a'.repeat(31)}${MARK}`;

const RECOGNIZABLE = [
  KEY,
  KEY.slice(0, 24),
  KEY.replace('hf_', 'HF_'),
  KEY.replaceAll('_', '-'),
  KEY.replace('qa_', 'qa'),
  `${KEY.slice(0, 30)}!${KEY.slice(30)}`,
  `eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.${MARK}`,
  `Bearer ${MARK}${MARK}${MARK}`,
  `-----BEGIN PRIVATE KEY-----\n${MARK}\n-----END PRIVATE KEY-----`,
  `-----BEGIN RSA PRIVATE KEY----- ${MARK}`,
  `LS0tLS1CRUdJTiBQUklW${MARK}`,
  `redis://:${MARK}@cache:6379x`,
  `rediss+cluster://me:${MARK}/#@${MARK}@cache`,
  `redis//me:${MARK}@cache`,
  `redis://me:${MARK}cache:6379`,
  `ftp://${MARK}@cache`,
  `me:${MARK}@cache:6379`,
  `postgresql://db/audit?sslmode=require&password=${MARK}`,
  `host=db password='a ${MARK}'`,
  `{"password": "a ${MARK}"}`,
];

const folder = useFolder();

function fileWith(content: string): string {
  const path = join(folder, 'file.yaml');
  writeFileSync(path, content);
  return path;
}

/** Returns '' if the input was accepted. */
function errorOf(read: () => unknown): string {
  try {
    read();
    return '';
  } catch (error) {
    expect(error).toBeInstanceOf(ConfigError);
    return (error as Error).message;
  }
}

describe('redact', () => {
  test.each(RECOGNIZABLE)('hides %j in a sentence', (secret) => {
    const redacted = redact(`cannot use ${secret}`);
    expect(redacted).not.toContain(MARK);
    expect(redacted).toMatch(/^cannot use .*\*\*\*/);
  });

  test('hides a key, whatever surrounds it', async () => {
    const property = fc.property(fc.string(), fc.string(), (before, after) => {
      const { key } = makeKey();
      expect(redact(`${before}${key}${after}`)).not.toContain(key.slice(-20));
    });
    await fc.assert(property);
  });

  test.each([
    POSTGRES_URL,
    REDIS_URLS,
    'http://127.0.0.1:2379, https://[::1]:2379/health: connection refused',
    'etcdserver: invalid auth token: expired',
    'Send the header Authorization: Bearer <key>.',
    'basic authentication-related settings',
    '/srv/hf_prod_database/keys.yaml',
    'at run (file:///app/node_modules/@scope/name/index.js:1:2)',
    'ann@example.com holds order:7',
  ])('leaves %j as it is', (text) => expect(redact(text)).toBe(text));

  test('hides fields by their names, at any depth', () => {
    const line = {
      fencingToken: 7,
      err: { command: { name: 'auth', args: [MARK] }, options: { password: MARK } },
    };
    expect(JSON.parse(JSON.stringify(line, redactingReplacer(redact)))).toEqual({
      fencingToken: 7,
      err: { command: { name: 'auth', args: '***' }, options: { password: '***' } },
    });
  });
});

describe('errors in settings', () => {
  const withFlags = (flags: Flags): string => errorOf(() => readSettings(flags, {}));

  test.each(['config', ...SETTINGS.map(({ name }) => name)])(
    'show no secret that was given to %s',
    (name) => {
      for (const secret of RECOGNIZABLE) {
        expect(withFlags({ [name]: secret }), secret).not.toContain(MARK);
        expect(withFlags({ config: fileWith(JSON.stringify({ [name]: [secret] })) }), secret).not.toContain(
          MARK,
        );
      }
    },
  );

  test.each([MARK, `a/${MARK}+b=`, `/${MARK}/b`, `$${MARK}`, `${MARK}\n`])(
    'do not show %j in place of its file',
    (secret) => {
      const auth = { username: 'u', passwordFile: secret };
      const shards = [{ name: 's', engine: 'etcd', endpoints: ['http://127.0.0.1:1'], auth }];
      for (const [setting, message] of [
        ['--cluster-key', withFlags({ 'cluster-key': secret })],
        ['HOLDFAST_CLUSTER_KEY', errorOf(() => readSettings({}, { HOLDFAST_CLUSTER_KEY: secret }))],
        ['--kafka-login', withFlags({ kafka: '127.0.0.1:1', 'kafka-login': secret })],
        ['passwordFile', errorOf(() => readShardsFile(fileWith(JSON.stringify({ shards }))))],
      ]) {
        expect(message).toContain(`${setting} is `);
        expect(message).not.toContain(MARK);
      }
    },
  );

  test.each([
    MARK,
    `password: *${MARK}`,
    `password: |${MARK}`,
    `password: !${MARK}!x y`,
    `shards: [{ name: s, engine: etcd, auth: "root:${MARK}" }]`,
    `shards: [{ name: s, engine: etcd, auth: { username: u, passwordFile: p, password:${MARK} } }]`,
    `shards: { auth: { password: ${MARK} } }`,
    `keys: [${KEY}]`,
    `keys: [{ ${KEY}: x }]`,
  ])('do not quote the file %j', (content) => {
    const path = fileWith(content);
    for (const message of [
      withFlags({ config: path }),
      withFlags({ kafka: '127.0.0.1:1', 'kafka-login': path }),
      errorOf(() => readShardsFile(path)),
      errorOf(() => readKeysFile(path)),
    ]) {
      expect(message).toContain(path);
      expect(message).not.toContain(MARK);
    }
  });
});
