/** The flags of `holdfast cluster`. */
import { type Command, Option } from 'commander';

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
}
