/** The flags of `holdfast keys`. */
import type { Command } from 'commander';
import { DEFAULT_NAMESPACE } from '../../platform/config/access/keys.ts';
import { RIGHTS } from '../../platform/config/access/rights.ts';
import { environmentName } from '../../platform/config/settings.ts';
import { TIME_FORMS } from '../times.ts';
import type { CreateOptions, FileOptions, Output } from './keys.ts';

const FILE = 'keys.yaml';

const load = () => import('./keys.ts');

const output: Output = {
  write: (line) => void process.stdout.write(`${line}\n`),
  say: (line) => void process.stderr.write(`${line}\n`),
};

export function addKeys(program: Command): void {
  const keys = program.command('keys').description('create, list and revoke the API keys of a keys file');
  const variable = environmentName('keys');
  const file = process.env[variable] || FILE;
  const withFile = (command: Command): Command =>
    command
      .option('--file <file>', `keys file (${variable})`, file)
      .option('--json', 'print JSON')
      .allowExcessArguments(false);
  withFile(keys.command('create').description('create a key, show it once, and store its hash in the file'))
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
    .action(async (options: CreateOptions) => (await load()).createKey(options, output, Date.now()));
  withFile(keys.command('list').description('list the keys, without secrets')).action(
    async (options: FileOptions) => (await load()).listKeys(options, output, Date.now()),
  );
  withFile(keys.command('revoke <id>').description('remove a key from the file')).action(
    async (id: string, options: FileOptions) => (await load()).revokeKey(id, options, output),
  );
}

function append(value: string, earlier: string[] | undefined): string[] {
  return [...(earlier ?? []), value];
}
