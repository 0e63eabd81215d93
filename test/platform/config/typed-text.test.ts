/** What people type or paste: fixed words in any letter case, and non-breaking spaces. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { choice } from '../../../src/cli/flag-values.ts';
import { rights } from '../../../src/platform/config/access/rights.ts';
import { readKafka } from '../../../src/platform/config/kafka.ts';
import { readSettings } from '../../../src/platform/config/settings.ts';
import { readShardsFile, readShardsRequest } from '../../../src/platform/config/shards.ts';
import { parseRedisUrl } from '../../../src/platform/config/urls/redis-url.ts';
import { parseS3Location } from '../../../src/platform/config/urls/s3-url.ts';
import { readYaml } from '../../../src/platform/config/yaml.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';

const SHARDS = `slots: 4096 # all
shards:
  - name: s0
    engine: etcd
    endpoints:
      - http://127.0.0.1:2379
  - { name: s1, engine: embedded }
`;

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => void (folder = await temporaryFolder()));
afterAll(() => folder.remove());

function file(text: string): string {
  const path = join(folder.path, 'file.yaml');
  writeFileSync(path, text);
  return path;
}

describe('any letter case is accepted', () => {
  it.each([readShardsFile, readShardsRequest])('in a shards file: reader %#', (read) => {
    expect(read(file(SHARDS.replace('etcd', 'ETCD')))).toEqual(read(file(SHARDS)));
  });

  it('in the settings of flags, the environment and the file', () => {
    const settings = readSettings(
      { log: 'JSON', config: file('standby: OFF') },
      { HOLDFAST_ROLE: 'Gateway' },
    );
    expect(settings).toMatchObject({ log: 'json', standby: 'off', role: 'gateway', workers: 0 });
  });

  it.each([
    ['OTEL_SDK_DISABLED', 'true'],
    ['OTEL_TRACES_EXPORTER', 'none'],
    ['OTEL_TRACES_SAMPLER', 'always_on'],
    ['OTEL_EXPORTER_OTLP_PROTOCOL', 'http/json'],
  ])('in %s', (name, word) => {
    const read = (value: string) =>
      readSettings({}, { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://127.0.0.1:4318', [name]: value });
    expect(read(word.toUpperCase())).toEqual(read(word));
  });

  it('in rights, which still may not repeat', () => {
    expect(rights.parse(['Lock', 'ADMIN'])).toEqual(['lock', 'admin']);
    expect(rights.safeParse(['lock', 'LOCK']).success).toBe(false);
  });

  it.each([
    ['SCRAM-SHA-256', 'username: a\npassword: b'],
    ['OAUTHBEARER', 'token: a'],
  ])("in Kafka's mechanism %s", (mechanism, rest) => {
    expect(readKafka([], undefined, file(`mechanism: ${mechanism}\n${rest}`)).login).toMatchObject({
      mechanism,
    });
  });

  it('in URL schemes and storage classes', () => {
    expect(parseRedisUrl('REDISS+Cluster://:Secret@a')).toMatchObject({
      kind: 'cluster',
      tls: true,
      password: 'Secret',
    });
    expect(parseS3Location('S3://bucket', undefined, 'glacier').storageClass).toBe('GLACIER');
  });

  it("in a command's choices", () => {
    const option = choice('--sort <by>', '', ['held', 'rate']);
    expect(new Command().addOption(option).parse(['--sort', 'Rate'], { from: 'user' }).opts()).toEqual({
      sort: 'rate',
    });
    expect(() => option.parseArg!('name', undefined)).toThrow('Allowed choices are held, rate.');
  });
});

describe('a non-breaking space', () => {
  it('is named wherever it replaces a space', () => {
    for (const { index } of SHARDS.matchAll(/(?<!#) /g)) {
      const text = `${SHARDS.slice(0, index)}\u00a0${SHARDS.slice(index + 1)}`;
      expect(() => readShardsFile(file(text)), text).toThrow('non-breaking space');
    }
  });

  it.each(['port:\u00a07420', 'log: json\u00a0', 'data: locks\u00a0# fast disk'])(
    'is named in %j',
    (text) => {
      expect(() => readSettings({ config: file(text) }, {})).toThrow('non-breaking space');
    },
  );

  it('stays text in values and comments', () => {
    const text = '#\u00a0ours\na: note:\u00a0b\nc: ["\u00a0d", e\u00a0f]';
    expect(readYaml(file(text), 'the file')).toEqual({ a: 'note:\u00a0b', c: ['\u00a0d', 'e\u00a0f'] });
  });
});
