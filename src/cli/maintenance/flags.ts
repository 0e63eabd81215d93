/**
 * The flags of `holdfast shards init`, `backup`, `restore` and `defrag`. Unlike the other `shards` commands, they
 * work on the stores directly, so they also help while the service is down.
 */
import { type Command, Option } from 'commander';
import { longestTtl, respond } from '../client/program.ts';
import type { InitFlags } from './init.ts';
import type { RestoreFlags } from './restore/restore.ts';
import type { MaintenanceFlags } from './targets.ts';

const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount';

export function addMaintenance(shards: Command): void {
  shards
    .command('init')
    .description('create the cluster on empty etcd shards, for servers that have --join-only')
    .option('--shards <file>', 'the shards file (HOLDFAST_SHARDS)')
    .option('--region <name>', 'with places, a region of the places to create (HOLDFAST_REGION)')
    .option(
      '--config-map <name>',
      'in a pod: record the cluster in this ConfigMap, and create none if it exists',
    )
    .option('--service-account <folder>', "the pod's credentials for --config-map", SERVICE_ACCOUNT)
    .option('--config <file>', 'settings file of holdfast serve (HOLDFAST_CONFIG)')
    .option('--json', 'print results and errors as JSON')
    .allowExcessArguments(false)
    .addHelpText('after', '\nExamples:\n  holdfast shards init --shards shards.yaml\n')
    .action((flags: InitFlags) => respond(flags, async () => (await import('./admin.ts')).init(flags)));
  withStorage(
    shards.command('backup <dir>').description('copy every shard to a new folder, while the service runs'),
    ['backup backups/monday --shards shards.yaml', 'backup backups/monday --data /var/lib/holdfast'],
  ).action((dir: string, flags: MaintenanceFlags) =>
    respond(flags, async () => (await import('./backup.ts')).backup(dir, flags)),
  );
  withStorage(
    shards
      .command('restore <dir>')
      .description('restore a backup and raise the fencing tokens, while the service is stopped')
      .addOption(longestTtl('required without --accept-two-holders'))
      .option(
        '--accept-two-holders',
        'wait only for --longest-ttl, if at all, although a client may hold a lock for longer',
      ),
    [
      'restore backups/monday --shards shards.yaml --longest-ttl 10m',
      'restore backups/monday --data /var/lib/holdfast --longest-ttl 10m',
    ],
  ).action((dir: string, flags: RestoreFlags) =>
    respond(flags, async () => (await import('./admin.ts')).restore(dir, flags)),
  );
  withStorage(
    shards.command('defrag').description('defragment etcd one member at a time, and clear a NOSPACE alarm'),
    ['defrag --shards shards.yaml', 'defrag --shards shards.yaml --shard s0'],
  ).action((flags: MaintenanceFlags) =>
    respond(flags, async () => (await import('./defrag.ts')).defrag(flags)),
  );
}

function withStorage(command: Command, examples: readonly string[]): Command {
  return (
    command
      .option('--shards <file>', 'the shards file (HOLDFAST_SHARDS; default: embedded shards in --data)')
      .option('--data <folder>', 'folder of the embedded shards (HOLDFAST_DATA; default: ./data)')
      .option('--config <file>', 'settings file of holdfast serve (HOLDFAST_CONFIG)')
      .option('--shard <name>', 'only this shard')
      .option('--json', 'print results and errors as JSON')
      // The other `shards` commands have these flags, so they get an explanation instead of "unknown option".
      .addOption(new Option('--url <url>').hideHelp())
      .addOption(new Option('--api-key <key>').hideHelp())
      .allowExcessArguments(false)
      .addHelpText('after', `\nExamples:\n${examples.map((one) => `  holdfast shards ${one}\n`).join('')}`)
  );
}
