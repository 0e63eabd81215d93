/**
 * Defines the flags of the commands that run and manage the service. The code of
 * a command is loaded only when it runs, because the service needs native
 * libraries that the other commands do not.
 */
import type { Command } from 'commander';
import { absolutePath } from '../platform/config/path.ts';
import { environmentName, readSettings, SETTINGS, type Flags } from '../platform/config/settings.ts';
import { LIMITS } from '../platform/limits.ts';
import { addAudit } from './audit/flags.ts';
import type { CapacityOptions } from './capacity/command.ts';
import { choice, integer, quantity } from './flag-values.ts';
import { addKeys } from './keys/flags.ts';
import type { DnsOptions } from './dns/dns.ts';
import type { DoctorOptions } from './doctor/doctor.ts';
import type { DumpOptions } from './journal.ts';
import type { UpOptions } from './dev/up.ts';

const UP_DATA = './data/up';
const PROCESSES_MAX = 9;
/** Far beyond the loads at which the capacity model was validated. */
const OPS_MAX = 1e9;
const OPS_PER_FRAME_MAX = 1_000;
const LOCKS_MAX = 1e11;
const REGIONS_MAX = 50;
/** The flags that `audit sink` has and `serve` lacks. */
const SINK_SETTINGS = [
  ['postgres', '<url>', 'database of the audit trail'],
  ['s3', '<url>', 'archive of the audit trail'],
  ['s3-endpoint', '<url>', 'S3 server of the archive'],
  ['s3-storage-class', '<class>', 'storage class of archived days'],
  ['metrics', '<address>', 'address for metrics'],
] as const;

export function addServiceCommands(program: Command): void {
  addServe(program);
  addDoctor(program);
  addUp(program);
  addTestServer(program);
  addJournal(program);
  addKeys(program);
  addAudit(program);
  addCapacity(program);
  addDns(program);
}

function addDns(program: Command): void {
  program
    .command('dns')
    .description('print DNS configuration that sends clients to the nearest region')
    .addOption(choice('--format <format>', 'type of DNS server', ['gdnsd', 'route53']).makeOptionMandatory())
    .option('--shards <file>', 'shards file with places', 'shards.yaml')
    .option(
      '--regions <file>',
      'file with the addresses of the regions; see deploy/dns/regions.yaml in the package',
      'regions.yaml',
    )
    .option('--out <folder>', 'write the gdnsd files to this folder, such as /etc/gdnsd')
    .allowExcessArguments(false)
    .action(async (options: DnsOptions) => {
      const { runDns } = await import('./dns/dns.ts');
      runDns(options);
    });
}

function addCapacity(program: Command): void {
  program
    .command('capacity')
    .description('estimate the machines that a load needs, and their monthly cost')
    .requiredOption(
      '--ops <n>',
      'acquires, renewals, releases and reads per second, such as 40k or 10M',
      quantity(1, OPS_MAX),
    )
    .option('--ops-per-frame <n>', 'ops that a client sends together', integer(1, OPS_PER_FRAME_MAX), 1)
    .option(
      '--locks <n>',
      'number of locks held at the same time, such as 10M',
      quantity(0, LOCKS_MAX),
      100_000,
    )
    .option('--regions <n>', 'number of regions, each with its own deployment', integer(1, REGIONS_MAX), 1)
    .option('--cache', 'add a Redis for cached reads')
    .option('--audit', 'add the audit trail, with its Kafka brokers')
    .addOption(choice('--standby <mode>', 'whether owners keep standby copies', ['on', 'off']).default('on'))
    .option('--prices <file>', 'price list in YAML or JSON (default: deploy/prices.yaml in the package)')
    .option('--json', 'print JSON')
    .allowExcessArguments(false)
    .action(async (options: CapacityOptions) => {
      const { runCapacity } = await import('./capacity/command.ts');
      runCapacity(options);
    });
}

function addServe(program: Command): void {
  withSettings(program.command('serve').description('run the service')).action(
    async (options: Record<string, string | string[]>) => {
      const settings = readSettings(flagsOf(options));
      const { runService } = await import('./serve.ts');
      await runService(settings);
    },
  );
}

function addDoctor(program: Command): void {
  const command = program
    .command('doctor')
    .description('check the settings of serve and audit sink, the systems that they name, and this machine')
    .option('--offline', 'check only the settings and their files')
    .option('--strict', 'exit with 1 on warnings too')
    .option('--json', 'print JSON');
  withSettings(command);
  for (const [name, value, help] of SINK_SETTINGS)
    command.option(`--${name} ${value}`, `${help}, as for holdfast audit sink (${environmentName(name)})`);
  command
    .addHelpText(
      'after',
      `
--postgres or --s3 selects the checks of a sink, and any setting of serve adds those of a server.

--json prints version, commit, ok, failures, warnings and checks. Each check has check, subject, status (ok, warn or
fail), message and, for a problem, fix.

The exit code is 0 if no check fails, and otherwise 1.
`,
    )
    .action(async ({ offline, strict, json, ...settings }: DoctorOptions) => {
      const { runDoctor } = await import('./doctor/doctor.ts');
      await runDoctor(flagsOf(settings), { offline, strict, json });
    });
}

/** Adds the flags of `serve`. */
function withSettings(command: Command): Command {
  command.option('--config <file>', `settings in a YAML file (${environmentName('config')})`);
  for (const { name, value, help, fallback, repeatable } of SETTINGS) {
    const description = `${help} (${environmentName(name)}; default: ${fallback})`;
    if (repeatable) command.option(`--${name} ${value}`, description, append);
    else command.option(`--${name} ${value}`, description);
  }
  return command.allowExcessArguments(false);
}

function append(value: string, earlier: string[] | undefined): string[] {
  return [...(earlier ?? []), value];
}

/** commander names the value of `--request-timeout-ms` requestTimeoutMs. */
function flagsOf(options: Readonly<Record<string, string | string[]>>): Flags {
  const flags: Record<string, string | readonly string[]> = {};
  for (const [name, value] of Object.entries(options)) {
    flags[name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)] = value;
  }
  return flags;
}

function addUp(program: Command): void {
  program
    .command('up')
    .description('start etcd shards and the service on this machine; Ctrl-C stops all of them')
    .option(
      '--shards <count>',
      'number of etcd shards to create at the first start (default: 2)',
      integer(1, 99),
    )
    .option(
      '--processes <count>',
      'number of processes behind HAProxy (default: one process without HAProxy)',
      integer(1, PROCESSES_MAX),
    )
    .option('--redis', 'also start Redis, for cached reads')
    .option('--full', 'also start Redis, plus Kafka, PostgreSQL and S3 for the audit trail')
    .option('--observe', 'also start Prometheus and Alertmanager, and Grafana if it is available')
    .option('--port <port>', 'port of the service')
    .option(
      '--data <folder>',
      'data folder of the shards',
      (path) => absolutePath(path, '.', '--data'),
      UP_DATA,
    )
    .option('--log <form>', 'log format: pretty, json or ecs')
    .option('--log-level <level>', 'lowest level to log: debug, info, warn, error or fatal')
    .option('--tls', 'use TLS, with a certificate authority created in the data folder')
    .allowExcessArguments(false)
    .action(async (options: UpOptions) => {
      const { runUp } = await import('./dev/up.ts');
      await runUp(options);
    });
}

function addTestServer(program: Command): void {
  program
    .command('test-server')
    .description("run a temporary server for an application's tests, controlled through standard input")
    .addHelpText(
      'after',
      `
The test fixtures for Python, Go and Java start this command. It ignores all settings, and ends when its standard
input closes or its parent ends.

It prints {"version":…,"url":…} when it is ready. It then reads one JSON command per line, and prints one response
for each, with the command's "id" if it has one. The response to a command that fails has "error".

  {"command":"open"}                          returns "service", "url" and "apiKey" of a new, empty service
  {"command":"count","service":1,"name":…}    returns the lock's numbers of "holders" and "waiters"
  {"command":"expire","service":1,"name":…}   ends the lock's claims as if their TTLs had passed; waits 2 s for one
  {"command":"startOutage","service":1}       cuts the service's connections, and lets no new one through
  {"command":"endOutage","service":1}
  {"command":"reset","service":1}             empties the service, cuts its connections and ends its outage
  {"command":"close","service":1}
`,
    )
    .allowExcessArguments(false)
    .action(async () => {
      const { runTestServer } = await import('./test-server/test-server.ts');
      await runTestServer();
    });
}

function addJournal(program: Command): void {
  program
    .command('journal')
    .description('inspect the data in the shards')
    .command('dump')
    .description('print all checkpoints and journal entries, or those of one shard or slot; read-only')
    .option('--shards <file>', 'shards file; without it, read the embedded shards in --data')
    .option('--data <folder>', 'folder of the embedded shards', './data')
    .option('--shard <name>', 'only this shard')
    .option('--slot <number>', 'only this slot', integer(0, LIMITS.placesMax * LIMITS.slots - 1))
    .option('--json', 'print one JSON object per line')
    .allowExcessArguments(false)
    .action(async (options: DumpOptions) => {
      const { dumpJournal } = await import('./journal.ts');
      process.exitCode = await dumpJournal(options, (line) => process.stdout.write(`${line}\n`));
    });
}
