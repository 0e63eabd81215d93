import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { parseBrokers, readKafka } from '../../../src/platform/config/kafka.ts';
import { readSettings } from '../../../src/platform/config/settings.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();

function file(name: string, text: string): string {
  const path = join(folder, name);
  writeFileSync(path, text);
  return path;
}

it('reads lists of brokers', () => {
  expect(parseBrokers('a:1, [::1]:2')).toEqual(['a:1', '[::1]:2']);
  for (const wrong of ['a', 'a:1,', 'a:0', 'kafka://a:1', `a:1${',a:1'.repeat(64)}`])
    expect(parseBrokers(wrong)).toBeUndefined();
});

describe('the login file', () => {
  it('has mechanism, username and password', () => {
    const login = file('good.yaml', 'mechanism: scram-sha-512\nusername: holdfast\npassword: "1"\n');
    expect(readKafka(['a:1'], undefined, login)).toEqual({
      brokers: ['a:1'],
      ca: undefined,
      login: { mechanism: 'SCRAM-SHA-512', username: 'holdfast', password: '1' },
    });
  });

  it.each([
    ['mechanism: md5\nusername: a\npassword: b', '"mechanism"', 'one of plain'],
    ['mechanism: plain\nusername: a', '"password"', 'a string of 1'],
    ['mechanism: plain\nusername: a\npassword: hidden\nmore: 1', 'the login file', 'mechanism, username'],
    ['mechanism: oauthbearer', 'the source of the token', 'exactly one of token'],
    [
      'mechanism: oauthbearer\ntoken: hidden\ntoken-file: a',
      'the source of the token',
      'exactly one of token',
    ],
    [
      'mechanism: oauthbearer\ntoken-url: https://a/token\nclient-id: a',
      'the source of the token',
      'exactly one',
    ],
    ['mechanism: oauthbearer\ntoken: Bearer hidden', '"token"', 'without spaces'],
    ['mechanism: oauthbearer\ntoken-url: http://a/token', '"token-url"', 'https://'],
    ['mechanism: oauthbearer\ntoken-url: https://a:hidden@a/token', '"token-url"', 'https://'],
    ['mechanism: oauthbearer\ntoken: hidden\nextensions: {a-b: c}', '"extensions"', 'names of letters'],
    ['- a', 'the login file', 'mechanism, username'],
  ])('says what is wrong with %j, and never shows the password', (text, where, allowed) => {
    const read = (): unknown => readKafka(['a:1'], undefined, file('bad.yaml', text));
    expect(read).toThrow(`${where} is missing or wrong; allowed: `);
    expect(read).toThrow(allowed);
    expect(read).not.toThrow('hidden');
  });
});

it('rejects a file without certificates', () => {
  expect(() => readKafka(['a:1'], file('ca.pem', 'nothing'), undefined)).toThrow('has no certificate in PEM');
});

it('reads a token file beside the login file, at the start', () => {
  const login = file(
    'token.yaml',
    'mechanism: oauthbearer\ntoken-file: token\nextensions: { logicalCluster: c-1 }',
  );
  expect(() => readKafka(['a:1'], undefined, login)).toThrow('the token file cannot be read');
  const source = { file: file('token', '\ufeffa.b.c\r\n') };
  expect(readKafka(['a:1'], undefined, login).login).toEqual({
    mechanism: 'OAUTHBEARER',
    source,
    extensions: { logicalCluster: 'c-1' },
  });
});

it('accepts a client certificate only with its key', async () => {
  const authority = await createAuthority(Date.now());
  const [own, other] = [await authority.issue(), await authority.issue()];
  const certPath = file('cert.pem', own.cert);
  const read = (key: string) => () =>
    readKafka(['a:1'], undefined, undefined, { certPath, keyPath: file('key.pem', key) });
  expect(read(own.key)).not.toThrow();
  for (const wrong of [other.key, own.cert, '']) expect(read(wrong)).toThrow('the key file is wrong');
  expect(() => readKafka(['a:1'], undefined, undefined, { certPath })).toThrow('kafka-key is missing');
  expect(() => readKafka(['a:1'], undefined, undefined, { keyPath: certPath })).toThrow(
    'kafka-cert is missing',
  );
});

it('reads its settings from flags, and requires brokers with them', () => {
  const kafka = 'a:1';
  expect(readSettings({ kafka, 'kafka-compression': 'gzip' }).kafka).toMatchObject({ compression: 'gzip' });
  expect(() => readSettings({ kafka, 'kafka-compression': 'zip' })).toThrow('allowed: one of none, gzip');
  expect(() => readSettings({ kafka, 'kafka-cert': 'cert.pem' })).toThrow('kafka-key is missing');
  expect(() => readSettings({ kafka, 'kafka-key': 'key.pem' })).toThrow('kafka-cert is missing');
  expect(() => readSettings({ 'kafka-compression': 'gzip' })).toThrow('kafka is missing');
});
