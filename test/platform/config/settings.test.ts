import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';
import { parseRedisUrl } from '../../../src/platform/config/urls/redis-url.ts';
import { hasByteOrderMark } from '../../../src/platform/config/secret.ts';
import { readTraces } from '../../../src/platform/config/traces.ts';
import {
  environmentName,
  readSettings,
  SETTINGS,
  type Flags,
  type Settings,
} from '../../../src/platform/config/settings.ts';
import { rejection } from './rejection.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();
const file = join(folder, 'holdfast.yaml');

function withFile(yaml: string, flags: Flags = {}, environment = {}): Settings {
  writeFileSync(file, yaml);
  return readSettings({ config: file, ...flags }, environment);
}

function kafkaAt(...brokers: string[]): Settings['kafka'] {
  return { brokers, ca: undefined, login: undefined };
}

function tracesAt(url: string): Settings['traces'] {
  return readTraces({}, `${url}/v1/traces`);
}

/** Two valid values for each setting, as given and as parsed. */
const GOOD: readonly [
  name: string,
  key: keyof Settings,
  given: [string, unknown],
  other: [string, unknown],
][] = [
  ['port', 'port', ['7421', 7421], ['0', 0]],
  ['host', 'host', ['127.0.0.2', '127.0.0.2'], ['[::1]', '::1']],
  ['shards', 'shards', ['/etc/shards.yaml', '/etc/shards.yaml'], ['/other.yaml', '/other.yaml']],
  ['role', 'role', ['gateway', 'gateway'], ['owner', 'owner']],
  ['join-only', 'joinOnly', ['on', true], ['off', false]],
  ['allow-rollback', 'allowRollback', ['on', true], ['off', false]],
  ['direct-routing', 'directRouting', ['on', true], ['off', false]],
  ['balance-connections', 'balanceConnections', ['off', 'off'], ['on', 'on']],
  ['memory-limit', 'memoryLimitBytes', ['1.5Gi', 1.5 * 2 ** 30], ['512', 2 ** 29]],
  ['expect-owners', 'expectOwners', ['3', 3], ['0', 0]],
  ['standby', 'standby', ['off', 'off'], ['on', 'on']],
  ['region', 'region', ['eu-west', 'eu-west'], ['2', '2']],
  ['data', 'data', ['/var/lib/holdfast', '/var/lib/holdfast'], ['/x y', '/x y']],
  ['workers', 'workers', ['3', 3], ['64', 64]],
  ['keys', 'keys', ['/etc/keys.yaml', '/etc/keys.yaml'], ['/other.yaml', '/other.yaml']],
  [
    'allow-origin',
    'allowOrigin',
    ['https://App.Example:443', ['https://app.example']],
    ['http://a:1, http://b', ['http://a:1', 'http://b']],
  ],
  ['allow-host', 'allowHost', ['locks.example', ['locks.example']], ['a, b', ['a', 'b']]],
  ['front', 'front', ['node', 'node'], ['uws', 'uws']],
  ['log', 'log', ['json', 'json'], ['ecs', 'ecs']],
  ['log-level', 'logLevel', ['debug', 'debug'], ['warn', 'warn']],
  ['failure-timeout', 'failureTimeoutMs', ['2.5s', 2_500], ['5000', 5_000]],
  ['stop-timeout', 'stopTimeoutMs', ['10m', 600_000], ['90', 90_000]],
  ['request-timeout-ms', 'requestTimeoutMs', ['100', 100], ['60000', 60_000]],
  ['audit', 'audit', ['/var/audit', '/var/audit'], ['/x y', '/x y']],
  ['audit-days', 'auditDays', ['1', 1], ['3650', 3650]],
  ['kafka', 'kafka', ['a:1', kafkaAt('a:1')], ['b:2, c:3', kafkaAt('b:2', 'c:3')]],
  ['audit-renewals', 'auditRenewals', ['changes', false], ['all', true]],
  ['audit-mib', 'auditMib', ['1', 1], ['1048576', 1_048_576]],
  ['advertise', 'advertise', ['127.0.0.1:7421', '127.0.0.1:7421'], ['[::1]:1', '[::1]:1']],
  [
    'redis',
    'redis',
    ['redis://a:1', parseRedisUrl('redis://a:1')],
    ['rediss+cluster://b:2,c:3', parseRedisUrl('rediss+cluster://b:2,c:3')],
  ],
  ['traces', 'traces', ['http://a:1', tracesAt('http://a:1')], ['https://b/c/', tracesAt('https://b/c')]],
  ['cache-check', 'cacheCheck', ['0.001', 0.001], ['1', 1]],
];

const KEY = 'a secret that several processes share';

it('reads a memory limit in every usual spelling, and nothing else', async () => {
  const read = (value: string) => readSettings({ 'memory-limit': value }, {}).memoryLimitBytes;
  await fc.assert(
    fc.property(fc.integer({ min: 64, max: 2 ** 22 }), (mib) => {
      for (const value of [mib, mib * 2 ** 20, `${mib}m`, `${mib} MiB`, `${mib}MB`, `${mib * 1_024}Ki`])
        expect(read(String(value))).toBe(mib * 2 ** 20);
    }),
  );
  for (const value of ['0', '2', '-1G', '512B', '63MiB', '5T', '80%', '1e9', 'G'])
    expect(() => read(value)).toThrow('such as 512MiB');
});

describe('readSettings', () => {
  it('has a default for every setting', () => {
    expect(readSettings({}, {})).toEqual({
      workers: 1,
      port: 7420,
      host: '127.0.0.1',
      front: 'auto',
      shards: undefined,
      role: 'owner',
      standby: 'on',
      balanceConnections: 'on',
      directRouting: false,
      allowRollback: false,
      expectOwners: 0,
      joinOnly: false,
      region: undefined,
      data: resolve('data'),
      keys: undefined,
      allowOrigin: [],
      allowHost: [],
      log: 'pretty',
      logLevel: 'info',
      requestTimeoutMs: 8_000,
      failureTimeoutMs: 1_400,
      stopTimeoutMs: 300_000,
      advertise: undefined,
      clusterKey: undefined,
      tls: undefined,
      redis: undefined,
      cacheCheck: 0,
      rates: { principal: undefined, address: undefined },
      audit: undefined,
      auditDays: 30,
      auditMib: 1_024,
      auditRenewals: false,
      kafka: undefined,
      traces: undefined,
    });
  });

  it.each([
    ['5', 5_000],
    ['0.5', 500],
    ['500', 500],
    ['1m', 60_000],
  ])('reads a failure timeout of %s as %i ms', (text, ms) => {
    expect(readSettings({ 'failure-timeout': text }, {}).failureTimeoutMs).toBe(ms);
  });

  it('covers every setting of this version in this test', () => {
    const elsewhere = [
      'kafka-ca',
      'kafka-login',
      'kafka-cert',
      'kafka-key',
      'kafka-compression',
      'traces-share',
      'cluster-id',
      'cluster-key',
      'tls-cert',
      'tls-key',
      'rate-limit',
      'rate-burst',
      'address-rate-limit',
      'address-rate-burst',
    ];
    expect(
      SETTINGS.map((row) => row.name)
        .filter((name) => !elsewhere.includes(name))
        .sort(),
    ).toEqual(GOOD.map(([name]) => name).sort());
  });

  it.each(GOOD)(
    '%s: flag beats environment beats file beats default',
    (name, key, [one, first], [two, second]) => {
      const variable = environmentName(name);
      const inFile = `${name}: ${JSON.stringify(one)}`;
      expect(withFile(inFile)[key]).toEqual(first);
      expect(withFile(inFile, {}, { [variable]: two })[key]).toEqual(second);
      expect(withFile(inFile, { [name]: one }, { [variable]: two })[key]).toEqual(first);
      expect(readSettings({}, { [variable]: one })[key]).toEqual(first);
      expect(readSettings({ [name]: two }, {})[key]).toEqual(second);
    },
  );

  it('derives variable names from setting names', () => {
    expect(environmentName('request-timeout-ms')).toBe('HOLDFAST_REQUEST_TIMEOUT_MS');
    expect(environmentName('config')).toBe('HOLDFAST_CONFIG');
  });

  it('reads the path of the file from the environment too, but prefers the flag', () => {
    writeFileSync(file, 'port: 1234');
    expect(readSettings({}, { HOLDFAST_CONFIG: file }).port).toBe(1234);
    expect(
      rejection(() => readSettings({ config: join(folder, 'none') }, { HOLDFAST_CONFIG: file })),
    ).toContain('none: the configuration file cannot be read: ENOENT');
  });

  it('accepts YAML numbers and lists, and an empty file', () => {
    const settings = withFile(
      'port: 0x10\nworkers: 2\nallow-origin: [http://a, "https://b:8443"]\nlog: json',
    );
    expect(settings).toMatchObject({ port: 16, workers: 2, log: 'json' });
    expect(settings.allowOrigin).toEqual(['http://a', 'https://b:8443']);
    expect(withFile('# nothing').port).toBe(7420);
    expect(readSettings({ 'allow-origin': ['http://a', 'http://b'] }, {}).allowOrigin).toEqual([
      'http://a',
      'http://b',
    ]);
  });

  it('resolves paths in the file against the file, and others against the working directory', () => {
    expect(withFile('data: ./d\nshards: shards.yaml\nkeys: keys.yaml')).toMatchObject({
      data: join(folder, 'd'),
      keys: join(folder, 'keys.yaml'),
      shards: join(folder, 'shards.yaml'),
    });
    expect(readSettings({ data: 'd' }, { HOLDFAST_SHARDS: 's' })).toMatchObject({
      data: resolve('d'),
      shards: resolve('s'),
    });
  });

  it('rejects a path that a shell should have expanded, unless it exists literally', () => {
    for (const path of ['~', '~/locks', '~ops/locks', '$HOME/locks', '/srv/${NAME}', '$(NAME)/locks']) {
      const end = ` is ${JSON.stringify(path)}; allowed: a literal path, since ~ and variables are not expanded`;
      for (const name of ['data', 'shards', 'keys', 'cluster-key', 'config']) {
        expect(rejection(() => readSettings({ [name]: path }, {}))).toBe(`--${name}${end}`);
        const variable = environmentName(name);
        expect(rejection(() => readSettings({}, { [variable]: path }))).toBe(`${variable}${end}`);
      }
      expect(rejection(() => withFile(`data: ${JSON.stringify(path)}`))).toBe(`${file}: data${end}`);
    }
    mkdirSync(join(folder, '~', 'locks'), { recursive: true });
    expect(withFile('data: ~/locks').data).toBe(join(folder, '~', 'locks'));
    expect(withFile('data: ./~locks').data).toBe(join(folder, '~locks'));
    expect(withFile('data: locks~').data).toBe(join(folder, 'locks~'));
  });

  it('ignores empty variables, and variables of other programs', () => {
    const environment = {
      HOLDFAST_PORT: '',
      HOLDFAST_CONFIG: '',
      HOLDFAST_URL: 'http://a',
      HOLDFAST_API_KEY: 'k',
    };
    expect(readSettings({}, environment).port).toBe(7420);
  });

  it.each(['127.0.0.1', '127.255.0.9', '::1', '[::1]', 'localhost', 'LOCALHOST', '::ffff:127.0.0.1'])(
    'may listen on %s',
    (host) => expect(readSettings({ host }, {}).host).toBe(host.replace(/[[\]]/g, '')),
  );

  it.each([
    '0.0.0.0',
    '::',
    '10.0.0.1',
    '128.0.0.1',
    'example.org',
    'localhost.example',
    '127.1',
    '2130706433',
    '',
    ' ',
  ])('may not listen on %j without keys', (host) => {
    expect(rejection(() => readSettings({ host }, {}))).toBe(
      `--host is ${JSON.stringify(host)}; allowed: a loopback address (127.0.0.0/8, ::1, localhost), or with keys any address or host name`,
    );
  });

  it.each(['0.0.0.0', '::', '[::]', '10.0.0.1', 'example.org', 'fe80::1'])(
    'may listen on %s with keys, whatever order they are set in',
    (host) => {
      expect(readSettings({ host, keys: 'k' }, {}).host).toBe(host.replace(/[[\]]/g, ''));
      expect(readSettings({ host }, { HOLDFAST_KEYS: 'k' }).host).toBe(host.replace(/[[\]]/g, ''));
    },
  );

  it.each(['', ' ', '127.1', '2130706433', '-a', 'a b', 'a..b', 'http://a', 'a:1', '::g', 'x'.repeat(254)])(
    'may not listen on %j, with keys either',
    (host) => {
      const allowed = ' or with keys any address or host name';
      expect(rejection(() => readSettings({ host, keys: 'k' }, {}))).toContain(allowed);
    },
  );

  it('requires advertise when it listens on all addresses with a cluster key', () => {
    const path = join(folder, 'key');
    writeFileSync(path, KEY);
    const flags = { 'cluster-key': path, keys: 'k' };
    for (const host of ['0.0.0.0', '::', '0:0::0'])
      expect(rejection(() => readSettings({ ...flags, host }, {}))).toBe(
        'advertise is missing; allowed: HOST:PORT at which other processes reach this one, required when host is a wildcard address',
      );
    const given = { ...flags, host: '0.0.0.0', advertise: '10.0.0.1:7420' };
    expect(readSettings(given, {}).advertise).toBe('10.0.0.1:7420');
    expect(readSettings({ ...flags, host: '10.0.0.1' }, {}).advertise).toBe(undefined);
    expect(readSettings({ host: '0.0.0.0', keys: 'k' }, {}).advertise).toBe(undefined);
  });

  it.each([
    ['port', '65536', 'an integer 0–65535'],
    ['port', '-1', 'an integer 0–65535'],
    ['port', '7420.5', 'an integer 0–65535'],
    ['port', '7e3', 'an integer 0–65535'],
    ['port', ' 7420', 'an integer 0–65535'],
    ['port', 'http', 'an integer 0–65535'],
    ['workers', '0', 'an integer 1–64'],
    ['workers', '65', 'an integer 1–64'],
    ['log-level', 'verbose', 'debug, info, warn, error or fatal'],
    ['log', 'xml', 'pretty, json or ecs'],
    ['log', 'XML', 'pretty, json or ecs'],
    ['failure-timeout', '499ms', 'a duration from 500ms to 60s, such as 5s'],
    ['stop-timeout', '7200', 'a duration from 1000ms to 3600s, such as 10m'],
    ['failure-timeout', '61', 'a duration from 500ms to 60s, such as 5s'],
    ['failure-timeout', 'soon', 'a duration from 500ms to 60s, such as 5s'],
    ['request-timeout-ms', '99', 'an integer 100–60000'],
    ['request-timeout-ms', '60001', 'an integer 100–60000'],
    ['request-timeout-ms', '8s', 'an integer 100–60000'],
    ['data', '/a\0b', 'the path of a folder'],
    ['shards', '/a\nb', 'the path of a shards file'],
    ['allow-origin', '*', 'at most 64 origins such as https://app.example, separated by commas'],
    ['allow-origin', 'null', 'at most 64 origins'],
    ['allow-origin', 'https://a/path', 'at most 64 origins'],
    ['allow-origin', 'https://a?b', 'at most 64 origins'],
    ['allow-origin', 'https://u:p@a', 'at most 64 origins'],
    ['allow-origin', 'ftp://a', 'at most 64 origins'],
    ['allow-origin', 'http://a,', 'at most 64 origins'],
    ['keys', '/a\nb', 'the path of a keys file'],
    ['cache-check', '1.5', 'a number from 0 to 1, such as 0.001'],
    ['cache-check', '1%', 'a number from 0 to 1'],
    ['redis', '127.0.0.1:6379', 'redis://host:port, redis+cluster://host:port,host:port or'],
    ['advertise', 'http://10.0.0.1:7420', 'HOST:PORT with a port 1–65535'],
    ['advertise', '10.0.0.1', 'HOST:PORT with a port 1–65535'],
    ['advertise', '10.0.0.1:0', 'HOST:PORT with a port 1–65535'],
    ['advertise', '10.0.0.1:65536', 'HOST:PORT with a port 1–65535'],
    ['advertise', '10.0.0:1', 'HOST:PORT with a port 1–65535'],
    ['advertise', '::1:7420', 'HOST:PORT with a port 1–65535'],
    ['advertise', '[::1]', 'HOST:PORT with a port 1–65535'],
    ['advertise', '[::g]:1', 'HOST:PORT with a port 1–65535'],
    ['advertise', '[127.0.0.1]:1', 'HOST:PORT with a port 1–65535'],
    ['advertise', 'a b:1', 'HOST:PORT with a port 1–65535'],
    ['advertise', '-a:1', 'HOST:PORT with a port 1–65535'],
    ['advertise', 'a..b:1', 'HOST:PORT with a port 1–65535'],
    ['advertise', ':1', 'HOST:PORT with a port 1–65535'],
    ['advertise', 'a:1/x', 'HOST:PORT with a port 1–65535'],
    [
      'advertise',
      '10.0.0.1:7420',
      'a loopback address (127.0.0.0/8, ::1, localhost) and a port, or any address if',
    ],
    ['advertise', 'holdfast-0.holdfast:7420', 'a loopback address'],
    ['advertise', '[fe80::1]:7420', 'a loopback address'],
  ])('rejects %s %j, from every source', (name, value, allowed) => {
    const end = ` is ${JSON.stringify(value).replace('u:p@', '***@')}; allowed: ${allowed}`;
    expect(rejection(() => readSettings({ [name]: value }, {}))).toContain(`--${name}${end}`);
    const variable = environmentName(name);
    expect(rejection(() => readSettings({}, { [variable]: value }))).toContain(`${variable}${end}`);
    expect(rejection(() => withFile(`${name}: ${JSON.stringify(value)}`))).toContain(
      `${file}: ${name}${end}`,
    );
  });

  describe('the cluster key', () => {
    const withKey = (content: string | Uint8Array, flags: Flags = {}): Settings => {
      const path = join(folder, 'key');
      writeFileSync(path, content);
      return readSettings({ 'cluster-key': path, ...flags }, {});
    };
    const text = (settings: Settings): string => Buffer.from(settings.clusterKey!).toString();

    it('comes from a file, without the white space around it', () => {
      expect(text(withKey(KEY))).toBe(KEY);
      expect(text(withKey(` \t${KEY}\r\n\n`))).toBe(KEY);
      expect([...withKey(new Uint8Array(16).fill(0x80)).clusterKey!]).toEqual(new Array(16).fill(0x80));
      expect(withKey('k'.repeat(1_024)).clusterKey).toHaveLength(1_024);
    });

    it('keeps its exact bytes, including a byte-order mark and other encodings', () => {
      for (const bytes of [Buffer.from(`\ufeff${KEY}`), Buffer.from(`\ufeff${KEY}`, 'utf16le')]) {
        expect(Buffer.from(withKey(bytes).clusterKey!).equals(bytes)).toBe(true);
      }
    });

    it('is checked for a UTF-8 or UTF-16 byte-order mark', () => {
      const marked = Buffer.from(`\ufeff${KEY}`, 'utf16le');
      for (const bytes of [Buffer.from(`\ufeff${KEY}`), marked, Buffer.from(marked).swap16()]) {
        expect(hasByteOrderMark(withKey(bytes).clusterKey!)).toBe(true);
      }
      const binary = Buffer.concat([Buffer.from([0xff, 0xfe, 0x9d, 0x31]), Buffer.from(KEY)]);
      for (const bytes of [Buffer.from(KEY), binary]) {
        expect(hasByteOrderMark(withKey(bytes).clusterKey!)).toBe(false);
      }
    });

    it('has a path that is relative to the file that names it, and the usual sources', () => {
      writeFileSync(join(folder, 'key'), KEY);
      expect(text(withFile('cluster-key: ./key'))).toBe(KEY);
      writeFileSync(join(folder, 'other'), `other ${KEY}`);
      const environment = { HOLDFAST_CLUSTER_KEY: join(folder, 'other') };
      expect(text(withFile('cluster-key: ./key', {}, environment))).toBe(`other ${KEY}`);
      expect(text(withFile('', { 'cluster-key': join(folder, 'key') }, environment))).toBe(KEY);
    });

    it.each([
      ['', 'has 0 bytes excluding white space'],
      ['fifteen bytes..\n\n\n', 'has 15 bytes excluding white space'],
      ['k'.repeat(1_025), 'has 1025 bytes excluding white space'],
      [' '.repeat(20_000) + KEY, 'has 20037 bytes'],
    ])('is rejected when it is too short or too long (%#)', (content, wrong) => {
      const path = join(folder, 'key');
      expect(rejection(() => withKey(content))).toBe(
        `--cluster-key is ${JSON.stringify(path)}, which ${wrong}; allowed: a readable file with a secret of 16–1024 bytes`,
      );
    });

    it('is rejected when it is no readable file, and never shown', () => {
      const path = join(folder, 'none');
      expect(rejection(() => readSettings({ 'cluster-key': path }, {}))).toContain(
        `--cluster-key is ${JSON.stringify(path)}, which cannot be read: ENOENT; allowed: a readable file`,
      );
      expect(rejection(() => withFile(`cluster-key: ${JSON.stringify(folder)}`))).toContain('is not a file');
      expect(rejection(() => withKey('very secret'))).not.toContain('very');
    });

    it.each(['10.0.0.1:7420', 'holdfast-0.holdfast:7420', '[fe80::1]:7420', 'localhost:7420'])(
      'lets others than loopback addresses be advertised: %s',
      (advertise) => expect(withKey(KEY, { advertise }).advertise).toBe(advertise),
    );
  });

  it('accepts rates, with a default burst of one second', () => {
    const environment = { HOLDFAST_ADDRESS_RATE_LIMIT: '5', HOLDFAST_ADDRESS_RATE_BURST: '20' };
    expect(withFile('rate-limit: 100', {}, environment).rates).toEqual({
      principal: { perSecond: 100, burst: 100 },
      address: { perSecond: 5, burst: 20 },
    });
    expect(rejection(() => readSettings({ 'rate-burst': '5' }, {}))).toBe(
      'rate-limit is missing; allowed: requests per second, required with rate-burst',
    );
    expect(rejection(() => readSettings({ 'rate-limit': '0' }, {}))).toContain(
      '--rate-limit is "0"; allowed: an integer 1–',
    );
  });

  it('accepts a certificate and its key only together, from any source', () => {
    const tls = { cert: '/cert.pem', key: join(folder, 'key.pem') };
    expect(withFile('tls-key: key.pem', {}, { HOLDFAST_TLS_CERT: '/cert.pem' }).tls).toEqual(tls);
    expect(withFile('tls-key: key.pem', { 'tls-cert': '/cert.pem' }).tls).toEqual(tls);
    expect(rejection(() => readSettings({ 'tls-cert': '/cert.pem' }, {}))).toBe(
      'tls-key is missing; allowed: the key file of tls-cert',
    );
    expect(rejection(() => readSettings({}, { HOLDFAST_TLS_KEY: '/key.pem' }))).toBe(
      'tls-cert is missing; allowed: the certificate file of tls-key',
    );
  });

  it.each([
    ['prot: 1', '"prot" is not a setting; allowed: port, host, front, shards,'],
    ['config: other.yaml', '"config" is not a setting'],
    ['requestTimeoutMs: 5', '"requestTimeoutMs" is not a setting'],
    ['__proto__: {port: 1}', '"__proto__" is not a setting'],
    ['- port', 'the content is ["port"]; allowed: settings port'],
    ['7420', 'the content is 7420; allowed: settings port'],
    ['port: [7420]', 'port is [7420]; allowed: an integer'],
    ['port: null', 'port is null; allowed: an integer'],
    ['data:', 'data is null; allowed: the path of a folder'],
    ['data: 5', 'data is 5; allowed: the path of a folder'],
    ['log: true', 'log is true; allowed: pretty, json or ecs'],
    ['allow-origin: {a: b}', 'allow-origin is {"a":"b"}; allowed: at most 64 origins'],
    ['port: 1\nport: 2', 'the configuration file is not valid YAML: Map keys must be unique'],
    ['port: "1', 'the configuration file is not valid YAML'],
  ])('rejects a file with %j', (yaml, message) =>
    expect(rejection(() => withFile(yaml))).toContain(`${file}: ${message}`),
  );

  it('validates only the source that takes precedence', () => {
    expect(withFile('port: wrong', { port: '1' }).port).toBe(1);
  });

  it('returns settings or a one-line error for any input', async () => {
    const value = fc.oneof(fc.string(), fc.string({ unit: 'binary' }), fc.integer().map(String));
    const names = SETTINGS.map((row) => row.name);
    await fc.assert(
      fc.property(fc.constantFrom(...names), value, fc.boolean(), (name, text, asFlag) => {
        try {
          readSettings(asFlag ? { [name]: text } : {}, asFlag ? {} : { [environmentName(name)]: text });
        } catch (error) {
          expect(error).toBeInstanceOf(ConfigError);
          expect((error as Error).message).not.toMatch(/[\p{Cc}\u2028\u2029]/u);
        }
      }),
      { numRuns: 1_000 },
    );
  });
});

it("Redis's password is accepted in the environment, but not in a flag", () => {
  const redis = 'redis://me:sesame@cache';
  expect(readSettings({}, { HOLDFAST_REDIS: redis }).redis).toMatchObject({ password: 'sesame' });
  expect(() => readSettings({ redis }, {})).toThrow(
    /^--redis has a password, .* Set HOLDFAST_REDIS instead$/,
  );
});
