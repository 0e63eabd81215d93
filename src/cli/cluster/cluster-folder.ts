/**
 * `holdfast cluster create`, `add` and `renew`, which only write the cluster's folder:
 *
 *   m1/, m2/, …              the files of each machine (machine-files.ts)
 *   admin.env                the variables for the commands
 *   ca.crt                   the certificate that clients trust
 *   authority/cluster.json   the record (record.ts)
 *
 * Each command writes the record last, so an interrupted one has changed no machine of the cluster.
 */
import { randomBytes, X509Certificate } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { makeKey } from '../../platform/config/access/keys.ts';
import { replaceFile } from '../../storage/owned-files.ts';
import { type Credentials, newAuthority, validFor, type Validity } from '../authority.ts';
import { INLINE_PREFIX } from '../../client/environment.ts';
import { CommandError, Exit } from '../exit.ts';
import { addEntry } from '../keys/key-file.ts';
import { updateAddresses } from './addresses.ts';
import { certificatesOf, FILES, sharedFilesOf, variablesOf } from './machine-files.ts';
import { AUTHORITY, checkMachines, type Machine, parseMachine, parseName, urlOf } from './machines.ts';
import { ADMIN_ENV, afterAdd, afterCreate, afterRenewal, afterReplacement } from './next-steps.ts';
import { allMachines, type Cluster, readRecord, writeRecord } from './record.ts';
import { setVariables, variablesIn, variablesText } from './variables.ts';

const DAY_MS = 86_400_000;
/** macOS rejects server certificates that last longer than 825 days. */
const CERTIFICATE_MS = 730 * DAY_MS;
/** Every client has a copy of the authority's certificate, so it should outlast the cluster. */
const AUTHORITY_MS = 30 * 365 * DAY_MS;
/** `renew` can correct a machine's certificate that a wrong clock has dated ahead, but not an authority's. */
const AUTHORITY_BACKDATED_MS = 365 * DAY_MS;

const usage = (message: string): CommandError => new CommandError(Exit.usage, message);
const urlsOf = (cluster: Cluster): string =>
  allMachines(cluster)
    .map((one) => urlOf(one, 'holdfast'))
    .join(',');

/** Returns the next steps. @throws CommandError */
export async function createCluster(
  words: readonly string[],
  { out: folder, names = [] }: { readonly out: string; readonly names?: readonly string[] },
  now: number,
): Promise<string> {
  const machines = words.map((word) => ({ ...parseMachine(word), isReplacement: false, generation: 0 }));
  checkMachines(machines, []);
  if (folder === '') throw usage('--out is empty, but must name a folder');
  const id = randomBytes(4).toString('hex');
  const authority = (name: string): Promise<Credentials> =>
    newAuthority(name, { from: now - AUTHORITY_BACKDATED_MS, until: now + AUTHORITY_MS });
  const cluster: Cluster = {
    machines,
    added: [],
    names: [...new Set(names.map(parseName))],
    clusterKey: randomBytes(32).toString('base64'),
    authorities: {
      server: await authority(`Holdfast ${id}`),
      etcd: await authority(`etcd of Holdfast ${id}`),
    },
  };
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  if (readdirSync(folder).length > 0)
    throw usage(
      `${folder} is not empty, and create never overwrites. Choose another --out, or use holdfast cluster renew`,
    );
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
  const { cert } = cluster.authorities.server;
  await replaceFile(join(folder, FILES.ca), cert);
  chmodSync(join(folder, FILES.ca), 0o644);
  await replaceFile(
    join(folder, ADMIN_ENV),
    variablesText({
      HOLDFAST_URL: urlsOf(cluster),
      HOLDFAST_API_KEY: key,
      HOLDFAST_CA: INLINE_PREFIX + new X509Certificate(cert).raw.toString('base64'),
    }),
  );
  await writeRecord(folder, cluster);
  return afterCreate(folder, cluster, validity);
}

/** Returns the next steps. @throws CommandError, ConfigError */
export async function addMachine(folder: string, word: string, now: number): Promise<string> {
  const before = readRecord(folder);
  const machine = parseMachine(word);
  const cluster = { ...before, added: [...before.added, machine] };
  checkMachines(cluster.machines, cluster.added);
  if (existsSync(join(folder, machine.name)))
    throw usage(`${join(folder, machine.name)} exists, but is no machine of the cluster. Move it away`);
  const validity = validFor(CERTIFICATE_MS, now);
  await writeMachine(folder, cluster, machine, validity);
  await updateAdminUrls(folder, before, cluster);
  await writeRecord(folder, cluster);
  return afterAdd(folder, cluster, machine, validity);
}

/**
 * Returns the next steps.
 *
 * @param change.machine NAME=HOST of a replacement
 * @param change.names they join the recorded names, because clients may still use those
 * @throws CommandError, ConfigError
 */
export async function renewCluster(
  folder: string,
  change: { readonly machine?: string | undefined; readonly names?: readonly string[] },
  now: number,
): Promise<string> {
  const before = readRecord(folder);
  const names = [...new Set([...before.names, ...(change.names ?? []).map(parseName)])];
  const replacement = change.machine === undefined ? undefined : parseMachine(change.machine);
  const cluster = { ...(replacement ? withReplacement(folder, before, replacement) : before), names };
  const validity = validFor(CERTIFICATE_MS, now);
  for (const machine of allMachines(cluster)) {
    await writeMachine(folder, cluster, machine, validity);
    await updateAddresses(join(folder, machine.name), cluster.machines);
  }
  const old = allMachines(before).find(({ name }) => name === replacement?.name);
  if (old && replacement) {
    // The first keys file would bring back revoked keys, so the replacement needs that of a running machine.
    rmSync(join(folder, old.name, FILES.keys), { force: true });
    const earlier = variablesOf(before, old);
    for (const [file, variables] of Object.entries(variablesOf(cluster, replacement))) {
      const changed = Object.entries(variables).filter(([name, value]) => value !== earlier[file][name]);
      await setVariables(join(folder, old.name, file), Object.fromEntries(changed));
    }
    await updateAdminUrls(folder, before, cluster);
  }
  await writeRecord(folder, cluster);
  return old && replacement
    ? afterReplacement(folder, cluster, { old, replacement }, validity)
    : afterRenewal(cluster, validity);
}

function withReplacement(folder: string, before: Cluster, { name, host }: Machine): Cluster {
  const all = allMachines(before).map((one) => one.name);
  if (!all.includes(name))
    throw usage(`${folder} has no machine ${name} to replace; allowed: ${all.join(', ')}`);
  if (before.machines.length === 1 && before.machines[0].name === name)
    throw usage(
      `${name} has the only etcd member, so a replacement has nothing to join. Create a new cluster, and restore a backup`,
    );
  const machines = before.machines.map((one) =>
    one.name === name ? { name, host, isReplacement: true, generation: one.generation + 1 } : one,
  );
  const added = before.added.map((one) => (one.name === name ? { name, host } : one));
  checkMachines(machines, added);
  return { ...before, machines, added };
}

/** Writes new certificates, and the settings that the folder lacks. An operator may have edited the others. */
async function writeMachine(
  folder: string,
  cluster: Cluster,
  machine: Machine,
  validity: Validity,
): Promise<void> {
  const pathOf = (name: string): string => join(folder, machine.name, name);
  const settings = [
    ...Object.entries(variablesOf(cluster, machine)).map(([name, values]) => [name, variablesText(values)]),
    ...Object.entries(sharedFilesOf(cluster)),
  ];
  for (const [name, text] of settings) if (!existsSync(pathOf(name))) await replaceFile(pathOf(name), text);
  for (const [name, text] of Object.entries(await certificatesOf(cluster, machine, validity)))
    await replaceFile(pathOf(name), text);
}

/** Keeps any other value, such as the address of a load balancer. */
async function updateAdminUrls(folder: string, before: Cluster, after: Cluster): Promise<void> {
  const path = join(folder, ADMIN_ENV);
  if (existsSync(path) && variablesIn(path)['HOLDFAST_URL'] === urlsOf(before))
    await setVariables(path, { HOLDFAST_URL: urlsOf(after) });
}
