/** The flags of `holdfast cluster`. */
import type { Command } from 'commander';

const print = (text: string): void => void process.stdout.write(`${text}\n`);
const examples = (...lines: string[]): string =>
  `\nExamples:\n${lines.map((line) => `  ${line}\n`).join('')}`;

export function addCluster(program: Command): void {
  const cluster = program
    .command('cluster')
    .description('set up a cluster on machines with systemd, with TLS and keys, and renew its certificates');
  cluster
    .command('create')
    .description("write each machine's settings, keys and certificates, and admin.env for the commands")
    .argument('<machine...>', 'one, three or five of NAME=HOST, with an IP address or a host name')
    .requiredOption('--out <folder>', 'a new or empty folder')
    .addHelpText('after', examples('holdfast cluster create m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 --out prod'))
    .action(async (machines: string[], { out }: { out: string }) => {
      const { createCluster } = await import('./cluster-folder.ts');
      print(await createCluster(machines, out, Date.now()));
    });
  cluster
    .command('install')
    .description(
      'copy the files to /etc/holdfast, and start etcd and Holdfast; later, replace only the certificates',
    )
    .argument('<folder>', "this machine's folder, from create or renew")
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
    .addHelpText('after', examples('holdfast cluster renew prod', 'holdfast cluster renew prod m3=10.0.0.4'))
    .action(async (folder: string, machine: string | undefined) => {
      const { renewCluster } = await import('./cluster-folder.ts');
      print(await renewCluster(folder, machine, Date.now()));
    });
}
