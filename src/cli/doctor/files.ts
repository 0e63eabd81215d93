/** Checks the shards file, the keys and the certificates, without connecting to anything. */
import { checkRole } from '../../cluster/gateway/joining.ts';
import { type Callers, readKeysFile } from '../../platform/config/access/keys.ts';
import { readCertificate } from '../../platform/config/certificate.ts';
import { checkRegion } from '../../platform/config/places.ts';
import { hasByteOrderMark } from '../../platform/config/secret.ts';
import type { Settings } from '../../platform/config/settings.ts';
import { readShardsFile, type ShardSettings, type ShardsFile } from '../../platform/config/shards.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { EXPIRY_WARNING_MS, validityOf } from '../../platform/secrets/validity.ts';
import { defaultShardsOfServer } from '../../storage/default-shards.ts';
import { maintenanceOf } from '../../storage/maintenance-engines.ts';
import { checkLimits } from './limits.ts';
import type { Setup } from './setup.ts';

const DAY_MS = 86_400_000;
const IDS_SHOWN_MAX = 5;

export interface CheckedFiles {
  readonly findings: Finding[];
  /** The shards whose settings and files are usable. */
  readonly shards: readonly ShardSettings[];
  /** Undefined if it is unusable. */
  readonly file: ShardsFile | undefined;
}

/** @param now ms since the epoch */
export async function checkFiles({ settings, isServer }: Setup, now: number): Promise<CheckedFiles> {
  const findings: Finding[] = [];
  const file = isServer ? checkShardsFile(settings, findings) : undefined;
  const shards = checkCredentials(file?.shards ?? [], now, findings);
  const { keys, tls, kafka, clusterKey, tracesProblem } = settings;
  let callers: Callers | undefined;
  if (keys !== undefined) {
    const check = new Check('files.keys', keys);
    const read = (): Finding => checkKeys(check, (callers = readKeysFile(keys)), now);
    findings.push(...(await check.run('correct the file, or create it with holdfast keys create', read)));
  }
  const peers = new Check('files.cluster-key');
  if (clusterKey !== undefined && hasByteOrderMark(clusterKey)) {
    const fix = 'save it without the mark on every host, then restart all processes together';
    findings.push(peers.warn('the file begins with a byte-order mark, which counts as part of the key', fix));
  } else if (clusterKey !== undefined) findings.push(peers.ok('readable and long enough'));
  if (tls !== undefined) {
    const check = new Check('files.certificate', tls.cert);
    const read = (): Finding => checkExpiry(check, readCertificate(tls, now).chain, 'chain', now);
    findings.push(...(await check.run('install a valid certificate and its key', read)));
  }
  findings.push(...checkCertificates('Kafka', kafka?.ca, kafka?.client?.cert, now));
  if (tracesProblem !== undefined)
    findings.push(
      new Check('files.traces').warn(tracesProblem, 'correct the OTEL_ variable, or set --traces'),
    );
  if (isServer) findings.push(...checkLimits(settings, shards, callers));
  return { findings, shards, file };
}

function checkShardsFile(settings: Settings, findings: Finding[]): ShardsFile | undefined {
  const { shards: path, region, role } = settings;
  const check = new Check('files.shards', path);
  try {
    const file = path === undefined ? defaultShardsOfServer(settings) : readShardsFile(path, region);
    checkRegion(region, file.places);
    checkRole(role, file.shards);
    findings.push(check.ok(file.shards.map(({ name, engine }) => `${name} (${engine})`).join(', ')));
    return file;
  } catch (error) {
    findings.push(check.failed(error, 'correct --shards or the file'));
    return undefined;
  }
}

function checkCredentials(
  shards: readonly ShardSettings[],
  now: number,
  findings: Finding[],
): ShardSettings[] {
  return shards.filter((shard) => {
    try {
      const { ca, cert } = maintenanceOf(shard).readCredentials?.(shard) ?? {};
      findings.push(...checkCertificates(`shard ${shard.name}`, ca, cert, now));
      return true;
    } catch (error) {
      findings.push(new Check('files.shards', shard.name).failed(error, 'correct the files of tls and auth'));
      return false;
    }
  });
}

function checkKeys(check: Check, { keys, issuers }: Callers, now: number): Finding {
  const valid = keys.filter(({ expiresAt }) => expiresAt > now);
  if (valid.length + issuers.length === 0)
    return check.fail('no key is valid, so every request is rejected', 'add one with holdfast keys create');
  const ending = keys.filter(({ expiresAt }) => expiresAt < now + EXPIRY_WARNING_MS);
  if (ending.length === 0) return check.ok(`valid keys: ${valid.length}, token issuers: ${issuers.length}`);
  const named = ending.slice(0, IDS_SHOWN_MAX).map(({ id, principal, expires, expiresAt }) => {
    return `key ${id} of ${principal} ${expiresAt > now ? 'expires' : 'expired'} on ${expires}`;
  });
  const more = ending.length > named.length ? `, and ${ending.length - named.length} more` : '';
  return check.warn(named.join(', ') + more, 'give the clients new keys, and revoke the old ones');
}

function checkCertificates(
  of: string,
  ca: string | undefined,
  cert: string | undefined,
  now: number,
): Finding[] {
  const check = (what: string): Check => new Check('files.certificate', `${what} of ${of}`);
  return [
    ...(ca === undefined ? [] : [checkExpiry(check('CA'), ca, 'bundle', now)]),
    ...(cert === undefined ? [] : [checkExpiry(check('client certificate'), cert, 'chain', now)]),
  ];
}

function checkExpiry(check: Check, pem: string, kind: 'chain' | 'bundle', now: number): Finding {
  let from: number, until: number;
  try {
    ({ from, until } = validityOf(pem, kind));
  } catch {
    return check.fail('the file has a damaged certificate', 'replace the file');
  }
  const day = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
  if (until <= now) return check.fail(`expired on ${day(until)}`, 'renew the certificate');
  if (from > now) return check.fail(`not valid before ${day(from)}`, 'check the clock of this machine');
  const message = `expires on ${day(until)}, in ${Math.floor((until - now) / DAY_MS)} days`;
  return until - now < EXPIRY_WARNING_MS ? check.warn(message, 'renew the certificate') : check.ok(message);
}
