/** The flags of `holdfast cluster`. */
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { longestTtl, respond } from '../client/program.ts';
import { integer } from '../flag-values.ts';
import type { PrepareFlags } from './restore/prepare.ts';

const ATTEMPTS_MAX = 1_000;

const print = (text: string): void => void process.stdout.write(`${text}\n`);
const examples = (...lines: string[]): string =>
  `\nExamples:\n${lines.map((line) => `  ${line}\n`).join('')}`;
const nameOption = (): Option =>
  new Option(
    '--name <host>',
    'add a host name or address to every server certificate, such as that of a load balancer; repeatable',
  ).argParser((name, earlier: string[] | undefined) => [...(earlier ?? []), name]);

export function addCluster(program: Command): void {
  const cluster = program
    .command('cluster')
    .description('set up, grow, back up and restore a cluster on machines with systemd, with TLS and keys');
  cluster
    .command('create')
    .description("write each machine's settings, keys and certificates, and admin.env for the commands")
    .argument('<machine...>', 'one, three or five of NAME=HOST, with an IP address or a host name')
    .requiredOption('--out <folder>', 'a new or empty folder')
    .addOption(nameOption())
    .addHelpText('after', examples('holdfast cluster create m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 --out prod'))
    .action(async (machines: string[], { out, name = [] }: { out: string; name?: string[] }) => {
      const { createCluster } = await import('./cluster-folder.ts');
      print(await createCluster(machines, { out, names: name }, Date.now()));
    });
  cluster
    .command('add')
    .description('write the folder of a further machine, which runs Holdfast without an etcd member')
    .argument('<folder>', 'the folder that create wrote')
    .argument('<machine>', 'NAME=HOST')
    .addHelpText('after', examples('holdfast cluster add prod m4=10.0.0.4'))
    .action(async (folder: string, machine: string) => {
      const { addMachine } = await import('./cluster-folder.ts');
      print(await addMachine(folder, machine, Date.now()));
    });
  cluster
    .command('install')
    .description(
      'copy the files to /etc/holdfast, and start etcd and Holdfast; later, update only certificates and addresses',
    )
    .argument('<folder>', "this machine's folder, from create, add or renew")
    .addHelpText('after', examples('sudo holdfast cluster install prod/m1'))
    .action(async (folder: string) => {
      const { installMachine } = await import('./install.ts');
      print(await installMachine(folder, Date.now()));
    });
  cluster
    .command('renew')
    .description('write new certificates for all machines, or the folder of a machine that replaces one')
    .argument('<folder>', 'the folder that create wrote')
    .argument('[machine]', 'NAME=HOST of the replacement, with the name of the machine that it replaces')
    .addOption(nameOption())
    .addHelpText('after', examples('holdfast cluster renew prod', 'holdfast cluster renew prod m3=10.0.0.4'))
    .action(async (folder: string, machine: string | undefined, { name = [] }: { name?: string[] }) => {
      const { renewCluster } = await import('./cluster-folder.ts');
      print(await renewCluster(folder, { machine, names: name }, Date.now()));
    });
  addBackup(cluster);
  addRestore(cluster);
}

function addBackup(cluster: Command): void {
  cluster
    .command('backup')
    .description(
      "copy the cluster's data to a new folder, with this machine's settings, while the service runs",
    )
    .argument('<folder>', 'a new or empty folder')
    .option('--json', 'print results and errors as JSON')
    .addHelpText('after', examples('sudo holdfast cluster backup /backups/monday'))
    .action((folder: string, flags: { json?: boolean }) =>
      respond(flags, async () => {
        const path = folder && resolve(folder);
        await (await import('./service.ts')).useServiceSettings();
        await (await import('../maintenance/backup.ts')).backup(path, flags);
      }),
    );
}

function addRestore(cluster: Command): void {
  const restore = cluster
    .command('restore')
    .description('restore a backup: run prepare on every machine, and then load on every machine');
  restore
    .command('prepare')
    .description('stop Holdfast until the restore is accepted, and check the data that is replaced')
    .argument('<folder>', 'the backup')
    .addOption(longestTtl('required without --accept-two-holders'))
    .option(
      '--accept-two-holders',
      'wait only for --longest-ttl, if at all, although a client may hold a lock for longer',
    )
    .option('--replace-cluster', "give up this cluster for the backup's, as after the loss of all machines")
    .option(
      '--attempt <number>',
      'to restore a backup once more: 2, 3, …, the same on every machine',
      integer(1, ATTEMPTS_MAX),
    )
    .addHelpText('after', examples('sudo holdfast cluster restore prepare /backups/monday --longest-ttl 10m'))
    .action((folder: string, flags: PrepareFlags) =>
      respond({}, async () => print(await (await import('./restore/prepare.ts')).prepare(folder, flags))),
    );
  restore
    .command('load')
    .description("replace etcd's data with the backup; Holdfast starts once one machine has accepted it")
    .argument('<folder>', 'the backup')
    .addHelpText('after', examples('sudo holdfast cluster restore load /backups/monday'))
    .action((folder: string) =>
      respond({}, async () => print(await (await import('./restore/load.ts')).load(folder))),
    );
  restore
    .command('finish', { hidden: true })
    .description('what the unit holdfast-restore runs')
    .action(() => respond({}, async () => (await import('./restore/finish.ts')).finish()));
}
