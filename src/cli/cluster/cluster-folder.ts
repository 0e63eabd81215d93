/**
 * `holdfast cluster create` and `renew`, which only write the cluster's folder:
 *
 *   m1/, m2/, …              the files of each machine (machine-files.ts)
 *   admin.env                the variables for the commands
 *   ca.crt                   the certificate that clients trust
 *   authority/cluster.json   what `renew` needs: the machines, the authorities' keys and the cluster key
 */
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { makeKey } from '../../platform/config/access/keys.ts';
import { readText } from '../../platform/config/text-file.ts';
import { newAuthority, validFor, type Validity } from '../authority.ts';
import { INLINE_PREFIX } from '../client/trust.ts';
import { shellLine } from '../dev/processes.ts';
import { CommandError, Exit } from '../exit.ts';
import { addEntry } from '../keys/key-file.ts';
import {
  certificatesOf,
  type Cluster,
  FILES,
  type Member,
  SETTINGS_FOLDER,
  settingsOf,
  variablesText,
} from './machine-files.ts';
import { AUTHORITY, checkMachines, type Machine, parseMachine, urlOf } from './machines.ts';
import { makeSecretFolder, writeSecretFiles } from './secret-files.ts';

const DAY_MS = 86_400_000;
/** macOS rejects server certificates that last longer than 825 days. */
const CERTIFICATE_MS = 730 * DAY_MS;
/** Every client has a copy of the authority's certificate, so it should outlast the cluster. */
const AUTHORITY_MS = 30 * 365 * DAY_MS;
const ADMIN_ENV = 'admin.env';
const RECORD = 'cluster.json';

const credentials = z
  .object({ cert: z.string(), key: z.string() })
  .refine(({ cert, key }) => new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)));
const recordSchema = z.object({
  machines: z.array(z.object({ name: z.string(), host: z.string(), isReplacement: z.boolean() })),
  clusterKey: z.string(),
  authorities: z.object({ server: credentials, etcd: credentials }),
});

export const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

/** Returns the next steps. @throws CommandError */
export async function createCluster(words: readonly string[], folder: string, now: number): Promise<string> {
  const machines = words.map((word) => ({ ...parseMachine(word), isReplacement: false }));
  checkMachines(machines);
  if (folder === '') throw new CommandError(Exit.usage, '--out is empty, but must name a folder');
  const id = randomBytes(4).toString('hex');
  const authorities = {
    server: await newAuthority(`Holdfast ${id}`, validFor(AUTHORITY_MS, now)),
    etcd: await newAuthority(`etcd of Holdfast ${id}`, validFor(AUTHORITY_MS, now)),
  };
  const cluster = { machines, clusterKey: randomBytes(32).toString('base64'), authorities };
  makeSecretFolder(folder);
  if (readdirSync(folder).length > 0) {
    const message = `${folder} is not empty, and create never overwrites. Choose another --out, or use holdfast cluster renew`;
    throw new CommandError(Exit.usage, message);
  }
  // This fails if another command has just begun to use the folder.
  mkdirSync(join(folder, AUTHORITY), { mode: 0o700 });
  const validity = validFor(CERTIFICATE_MS, now);
  const { key, ...entry } = makeKey();
  for (const machine of machines) {
    await writeMachine(folder, cluster, machine, validity);
    const created = new Date(now).toISOString();
    addEntry(join(folder, machine.name, FILES.keys), {
      ...entry,
      principal: 'admin',
      rights: ['admin', 'operate'],
      created,
    });
  }
  writeSecretFiles(folder, {
    [FILES.ca]: authorities.server.cert,
    [ADMIN_ENV]: variablesText({
      HOLDFAST_URL: machines.map((one) => urlOf(one, 'holdfast')).join(','),
      HOLDFAST_API_KEY: key,
      HOLDFAST_CA: INLINE_PREFIX + new X509Certificate(authorities.server.cert).raw.toString('base64'),
    }),
  });
  chmodSync(join(folder, FILES.ca), 0o644);
  writeRecord(folder, cluster);
  return `Wrote ${folder}. Keep it safe: it gives full access to the cluster, and only it can renew the certificates.
They expire on ${dayOf(validity.until)}.

${installSteps(machines)}

Then, on any machine:
  set -a; . ${shellLine([join(folder, ADMIN_ENV)])}; set +a
  holdfast status`;
}

/**
 * Returns the next steps.
 *
 * @param word NAME=HOST of a replacement
 * @throws CommandError
 */
export async function renewCluster(folder: string, word: string | undefined, now: number): Promise<string> {
  const cluster = readRecord(folder);
  const validity = validFor(CERTIFICATE_MS, now);
  if (word !== undefined) return replaceMachine(folder, cluster, parseMachine(word), validity);
  for (const machine of cluster.machines) await writeMachine(folder, cluster, machine, validity);
  return `Wrote new certificates, which expire on ${dayOf(validity.until)}. Installing them needs no restart.

${installSteps(cluster.machines)}`;
}

function installSteps(machines: readonly Machine[]): string {
  const lines = machines.map(({ name, host }) => `  sudo holdfast cluster install ${name}    # on ${host}`);
  return `Copy each machine's folder to that machine, and run:\n${lines.join('\n')}`;
}

/** Writes new certificates, and the settings that the folder lacks. An operator may have edited the others. */
async function writeMachine(
  folder: string,
  cluster: Cluster,
  machine: Member,
  validity: Validity,
): Promise<void> {
  const own = join(folder, machine.name);
  makeSecretFolder(own);
  const missing = Object.entries(settingsOf(cluster, machine)).filter(
    ([name]) => !existsSync(join(own, name)),
  );
  writeSecretFiles(own, {
    ...Object.fromEntries(missing),
    ...(await certificatesOf(cluster, machine, validity)),
  });
}

/** The record is written last, so an interrupted command can be repeated. */
async function replaceMachine(
  folder: string,
  before: Cluster,
  { name, host }: Machine,
  validity: Validity,
): Promise<string> {
  const old = before.machines.find((one) => one.name === name);
  if (old === undefined) {
    const names = before.machines.map((one) => one.name).join(', ');
    throw new CommandError(Exit.usage, `${folder} has no machine ${name} to replace; allowed: ${names}`);
  }
  if (before.machines.length === 1) {
    const message = `${name} is the only machine, so a replacement has nothing to join. Create a new cluster, and restore a backup`;
    throw new CommandError(Exit.usage, message);
  }
  const machine = { name, host, isReplacement: true };
  const cluster = { ...before, machines: before.machines.map((one) => (one === old ? machine : one)) };
  checkMachines(cluster.machines);
  // The first keys file would bring back revoked keys, so the replacement needs that of a running machine.
  for (const file of [FILES.keys, FILES.holdfastEnv, FILES.etcdEnv])
    rmSync(join(folder, name, file), { force: true });
  await writeMachine(folder, cluster, machine, validity);
  const [from, to] = [`//${old.host}:`, `//${host}:`];
  replaceText(folder, ADMIN_ENV, from, to);
  for (const one of cluster.machines)
    for (const file of [FILES.etcdEnv, FILES.shards]) replaceText(join(folder, one.name), file, from, to);
  writeRecord(folder, cluster);
  return `Wrote ${join(folder, name)} for the replacement at ${host}. Its certificates expire on ${dayOf(validity.until)}.

${replacementSteps(old, machine)}`;
}

/** The steps of "Replacing a machine" in docs/operating/deploy.md. */
function replacementSteps(old: Machine, machine: Machine): string {
  const { name, host } = machine;
  const steps = `Switch the old ${name} off for good. Then, as root on a running machine:
  set -a; . ${SETTINGS_FOLDER}/${FILES.etcdEnv}; set +a
  etcdctl member list
  etcdctl member remove ID    # the id of ${name}
  etcdctl member add ${name} ${shellLine([`--peer-urls=${urlOf(machine, 'etcdPeers')}`])}

Copy that machine's ${SETTINGS_FOLDER}/${FILES.keys} into the folder, and any other file that you have changed there.
Copy the folder to ${host}, and run:
  sudo holdfast cluster install ${name}`;
  if (old.host === host) return steps;
  const script = `s|//${old.host.replaceAll(/[.[]/g, '\\$&')}:|//${host}:|g`;
  return `${steps}

Then, on one of the other machines at a time:
  sudo sed -i ${shellLine([script])} ${SETTINGS_FOLDER}/${FILES.etcdEnv} ${SETTINGS_FOLDER}/${FILES.shards}
  sudo systemctl restart holdfast    # go on once holdfast wait has returned

Give your clients the new address. ${ADMIN_ENV} already has it.`;
}

function replaceText(folder: string, name: string, from: string, to: string): void {
  const path = join(folder, name);
  if (existsSync(path)) writeSecretFiles(folder, { [name]: readFileSync(path, 'utf8').replaceAll(from, to) });
}

function writeRecord(folder: string, cluster: Cluster): void {
  writeSecretFiles(join(folder, AUTHORITY), { [RECORD]: `${JSON.stringify(cluster, undefined, 2)}\n` });
}

function readRecord(folder: string): Cluster {
  const path = join(folder, AUTHORITY, RECORD);
  if (statSync(path, { throwIfNoEntry: false }) === undefined)
    throw new CommandError(
      Exit.noInput,
      `${path} is missing. Name the folder that holdfast cluster create wrote`,
    );
  const text = readText(path, "the cluster's record");
  try {
    const record = recordSchema.parse(JSON.parse(text));
    const machines = record.machines.map((one) => ({ ...one, ...parseMachine(`${one.name}=${one.host}`) }));
    checkMachines(machines);
    return { ...record, machines };
  } catch (error) {
    // The cause may quote a key.
    throw new CommandError(Exit.dataError, `${path} is damaged. Restore it from a copy`, { cause: error });
  }
}
