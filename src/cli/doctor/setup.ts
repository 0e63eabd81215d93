/**
 * Reads the settings of `serve` and `audit sink` for the doctor. A wrong setting becomes a finding and
 * leaves out only the checks that depend on it.
 */
import { ConfigError, shown } from '../../platform/config/error.ts';
import {
  environmentName,
  type Flags,
  readSettings,
  SETTINGS,
  type Settings,
} from '../../platform/config/settings.ts';
import { parseAddress } from '../../platform/config/urls/address.ts';
import { checkPostgresFlag, checkPostgresUrl } from '../../platform/config/urls/postgres-url.ts';
import { parseS3Location, type S3Location } from '../../platform/config/urls/s3-url.ts';
import { Check, type Finding } from '../../platform/finding.ts';

export interface Setup {
  readonly settings: Settings;
  /** False if the settings are only those of a sink, or if the location of the shards is invalid. */
  readonly isServer: boolean;
  readonly isSink: boolean;
  readonly postgres: string | undefined;
  readonly s3: S3Location | undefined;
}

const NAMES = SETTINGS.map(({ name }) => name);
const KAFKA = NAMES.filter((name) => name.startsWith('kafka'));
const STORAGE = ['shards', 'data', 'region'];
/** Settings that are valid only in combination. */
const GROUPS = [
  STORAGE,
  KAFKA,
  ['role', 'host', 'keys', 'advertise', 'cluster-key'],
  ['tls-cert', 'tls-key'],
  ['rate-limit', 'rate-burst'],
  ['address-rate-limit', 'address-rate-burst'],
];
const SERVER_ONLY = ['config', ...NAMES.filter((name) => !KAFKA.includes(name) && name !== 'log')];

/** Returns no setup if the configuration file can't be read. */
export function readSetup(flags: Flags): { setup: Setup | undefined; findings: Finding[] } {
  const check = new Check('settings');
  const findings: Finding[] = [];
  const attempt = <Value>(read: () => Value): Value | undefined => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      findings.push(check.failed(error, 'correct the setting or its file'));
      return undefined;
    }
  };
  const read = (names: readonly string[]): Settings => readSettings(flags, process.env, names);
  if (attempt(() => read([])) === undefined) return { setup: undefined, findings };
  const singles = NAMES.filter((name) => !GROUPS.flat().includes(name)).map((name) => [name]);
  const valid = [...GROUPS, ...singles].filter((names) => attempt(() => read(names)) !== undefined);
  const settings = read(valid.flat());

  const given = (name: string): string | undefined =>
    (flags[name] as string | undefined) ?? (process.env[environmentName(name)] || undefined);
  const [url, bucket, metrics] = ['postgres', 's3', 'metrics'].map(given);
  const checkUrl = flags['postgres'] === undefined ? checkPostgresUrl : checkPostgresFlag;
  const postgres = url === undefined ? undefined : attempt(() => checkUrl(url, environmentName('postgres')));
  const s3 =
    bucket === undefined
      ? undefined
      : attempt(() => parseS3Location(bucket, given('s3-endpoint'), given('s3-storage-class')));
  if (metrics !== undefined && parseAddress(metrics) === undefined)
    findings.push(check.fail(`--metrics is ${shown(metrics)}`, 'use HOST:PORT'));
  const isSink = url !== undefined || bucket !== undefined;
  if (isSink && (url === undefined || (settings.kafka === undefined && valid.includes(KAFKA))))
    findings.push(check.warn('holdfast audit sink needs both --kafka and --postgres', 'add the missing one'));
  const isServer = !isSink || SERVER_ONLY.some((name) => given(name) !== undefined);
  if (findings.length === 0) {
    const commands = [...(isServer ? ['serve'] : []), ...(isSink ? ['audit sink'] : [])];
    findings.push(check.ok(`valid for holdfast ${commands.join(' and ')}`));
  }
  const setup = { settings, isServer: isServer && valid.includes(STORAGE), isSink, postgres, s3 };
  return { setup, findings };
}
