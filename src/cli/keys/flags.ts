/** The flags of `holdfast keys`. */
import { type Command, Option } from 'commander';
import { DEFAULT_NAMESPACE } from '../../platform/config/access/keys.ts';
import { RIGHTS } from '../../platform/config/access/rights.ts';
import { environmentName } from '../../platform/config/settings.ts';
import { respond } from '../client/program.ts';
import type { ServiceFlags } from '../client/service.ts';
import { CommandError, Exit } from '../exit.ts';
import { TIME_FORMS } from '../times.ts';
import type * as inCluster from './cluster-keys.ts';
import type { KeyFlags } from './key-flags.ts';
import type { Output } from './key-table.ts';
import type * as inFile from './keys.ts';

type Flags = inFile.FileOptions & ServiceFlags & { readonly cluster?: boolean };

const FILE = 'keys.yaml';

const output: Output = {
  write: (line) => void process.stdout.write(`${line}\n`),
  say: (line) => void process.stderr.write(`${line}\n`),
};

export function addKeys(program: Command): void {
  const keys = program
    .command('keys')
    .description('create, list and revoke the API keys of a cluster or a keys file');
  const variable = environmentName('keys');
  const file = process.env[variable] || FILE;
  const withTarget = (command: Command): Command =>
    command
      .option('--file <file>', `keys file (${variable})`, file)
      .addOption(
        new Option('--cluster', 'use the keys of the running cluster, instead of a file').conflicts('file'),
      )
      .option('--url <url>', 'with --cluster: its address (HOLDFAST_URL; default: http://127.0.0.1:7420)')
      .option('--cluster-id <id>', 'with --cluster: the id that it must have (HOLDFAST_CLUSTER_ID)')
      .option('--api-key <key>', 'with --cluster: a key with admin and operate; prefer HOLDFAST_API_KEY')
      .option('--ca <file>', "with --cluster: also trust this authority's certificate (HOLDFAST_CA)")
      .option('--json', 'print JSON')
      .allowExcessArguments(false);
  withTarget(keys.command('create').description('create a key, show it once, and store its hash'))
    .requiredOption(
      '--principal <name>',
      'the user or program that the key identifies; claims belong to a principal',
    )
    .option(
      '--namespace <name>',
      `separates lock names from those of other namespaces (default: ${DEFAULT_NAMESPACE})`,
    )
    .option('--prefix <prefix>', 'prefix that lock names must have (repeatable; default: all names)', append)
    .option('--right <right>', `one of ${RIGHTS.join(', ')} (repeatable; default: lock)`, append)
    .option('--expires <time>', `${TIME_FORMS}, or days such as 90d`)
    .option('--comment <text>', 'comment to store with the key')
    .action((flags: KeyFlags & Flags) => run(flags, (target) => target.createKey(flags, output, Date.now())));
  withTarget(keys.command('list').description('list the keys, without secrets')).action((flags: Flags) =>
    run(flags, (target) => target.listKeys(flags, output, Date.now())),
  );
  withTarget(
    keys
      .command('revoke <id>')
      .description('remove a key from the file, or end any key in the whole cluster'),
  ).action((id: string, flags: Flags) => run(flags, (target) => target.revokeKey(id, flags, output)));
}

type Target = typeof inFile | typeof inCluster;

async function run(flags: Flags, work: (target: Target) => Promise<number | void> | void): Promise<void> {
  if (flags.cluster) return respond(flags, async () => work(await import('./cluster-keys.ts')));
  if ((flags.url ?? flags.clusterId ?? flags.apiKey ?? flags.ca) !== undefined)
    throw new CommandError(
      Exit.usage,
      '--url, --cluster-id, --api-key and --ca need --cluster; without it, only a file is used',
    );
  await work(await import('./keys.ts'));
}

function append(value: string, earlier: string[] | undefined): string[] {
  return [...(earlier ?? []), value];
}
