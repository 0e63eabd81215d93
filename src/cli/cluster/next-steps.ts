/** What `holdfast cluster create`, `add` and `renew` tell the operator. docs/operating/deploy.md has the same steps. */
import { join } from 'node:path';
import type { Validity } from '../authority.ts';
import { shellLine } from '../dev/processes.ts';
import { FILES, installed } from './machine-files.ts';
import { type Machine, urlOf } from './machines.ts';
import { allMachines, type Cluster } from './record.ts';

export const ADMIN_ENV = 'admin.env';

export const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

export function afterCreate(folder: string, cluster: Cluster, { until }: Validity): string {
  return `Wrote ${folder}. Keep it safe: it gives full access to the cluster, and only it can renew the certificates.
They expire on ${dayOf(until)}.

${installSteps(cluster.machines)}

Then, on any machine:
  set -a; . ${shellLine([join(folder, ADMIN_ENV)])}; set +a
  holdfast status`;
}

export function afterAdd(folder: string, cluster: Cluster, machine: Machine, { until }: Validity): string {
  return `Wrote ${join(folder, machine.name)} for a machine without an etcd member. Its certificates expire on ${dayOf(until)}.

${joinSteps(machine)}

No other machine needs a restart. So that each of them reports a missing machine, set this in its
${installed(FILES.holdfastEnv)}, which takes effect at its next restart:
  HOLDFAST_EXPECT_OWNERS=${allMachines(cluster).length}

Give your clients, load balancer and Prometheus the address ${urlOf(machine, 'holdfast')}.`;
}

export function afterRenewal(cluster: Cluster, { until }: Validity): string {
  const names = cluster.names.length === 0 ? '' : ` They also cover ${cluster.names.join(', ')}.`;
  return `Wrote new certificates, which expire on ${dayOf(until)}.${names} Installing them needs no restart.

${installSteps(allMachines(cluster))}`;
}

export function afterReplacement(
  folder: string,
  cluster: Cluster,
  { old, replacement }: { readonly old: Machine; readonly replacement: Machine },
  { until }: Validity,
): string {
  const { name, host } = replacement;
  const isMember = cluster.machines.some((one) => one.name === name);
  const isMoved = old.host !== host;
  const memberSteps = ` Then, as root on a running machine with an etcd member:
  set -a; . ${installed(FILES.etcdEnv)}; set +a
  etcdctl member list
  etcdctl member remove ID    # the id of ${name}
  etcdctl member add ${name} ${shellLine([`--peer-urls=${urlOf(replacement, 'etcdPeers')}`])}`;
  const othersSteps = `The other machines need the new address. ${installSteps(allMachines(cluster).filter((one) => one.name !== name))}
Then, on one of them at a time:
  sudo systemctl restart holdfast    # go on once holdfast wait has returned`;
  return [
    `Wrote ${join(folder, name)} for the replacement at ${host}. Its certificates expire on ${dayOf(until)}.`,
    `${isMoved ? `Switch the old ${name} off for good.` : `Wipe the old ${name}, unless it has only lost its data.`}${isMember ? memberSteps : ''}`,
    joinSteps(replacement),
    ...(isMoved && isMember ? [othersSteps] : []),
    ...(isMoved ? ['Give your clients, load balancer and Prometheus the new address.'] : []),
  ].join('\n\n');
}

function installSteps(machines: readonly Machine[]): string {
  const lines = machines.map(({ name, host }) => `  sudo holdfast cluster install ${name}    # on ${host}`);
  return `Copy each machine's folder to that machine, and run:\n${lines.join('\n')}`;
}

function joinSteps({ name, host }: Machine): string {
  return `Copy ${installed(FILES.keys)} of a running machine into the folder, and any setting that you have changed there.
Copy the folder to ${host}, and run:
  sudo holdfast cluster install ${name}`;
}
