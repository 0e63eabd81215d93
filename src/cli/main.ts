#!/usr/bin/env node
/**
 * The command `holdfast`. It turns errors into one line and an exit code
 * (sysexits). Scripts call the client commands often, so those start without the
 * code of the service, which takes long to load.
 */
import { Command, CommanderError } from 'commander';
import { ConfigError, EXIT_CONFIG } from '../platform/config/error.ts';
import { redact } from '../platform/config/redact.ts';
import { UnsupportedSystem } from '../platform/errors.ts';
import { VERSION } from '../platform/version.ts';
import { addClientCommands, COMPLETION } from './client/program.ts';
import { addCluster } from './cluster/flags.ts';
import { CommandError, Exit, watchOutput } from './exit.ts';
import { addMaintenance } from './maintenance/flags.ts';

/** tools/bundle-loadtest.js builds it from loadtest/commands/program.ts. */
const LOAD_COMMANDS = '../loadtest/program.js';

/** Their output can be long or endless, so they end with their reader. */
const LISTINGS = new Set(['ls', 'watch', 'top', 'blocked', 'journal']);

interface LoadCommands {
  addLoadCommands(program: Command): Promise<void>;
}

async function build(word: string | undefined): Promise<Command> {
  const program = new Command('holdfast')
    .description('a lock service: exclusive locks with fencing tokens over HTTP and WebSocket')
    .version(VERSION)
    .showHelpAfterError('(run holdfast help for usage)')
    .configureOutput({ writeErr: (message) => void process.stderr.write(redact(message)) })
    .exitOverride();
  addClientCommands(program);
  addMaintenance(program.commands.find((one) => one.name() === 'shards')!);
  addCluster(program);
  const isKnown = (): boolean =>
    word === '--version' ||
    word === '-V' ||
    program.commands.some((one) => one.name() === word && word !== COMPLETION);
  if (!isKnown()) (await import('./service-commands.ts')).addServiceCommands(program);
  if (!isKnown())
    await ((await import(new URL(LOAD_COMMANDS, import.meta.url).href)) as LoadCommands).addLoadCommands(
      program,
    );
  return program;
}

/**
 * Recognizes file errors: a folder without write permission, a full disk, a file
 * where a folder should be.
 */
function isFileError(error: unknown): error is NodeJS.ErrnoException {
  const codes = ['EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'EDQUOT', 'ENOTDIR', 'EEXIST'];
  const { code = '', path } = (error ?? {}) as NodeJS.ErrnoException;
  return path !== undefined && codes.includes(code);
}

/**
 * Prints errors that the user or the environment caused as one line, and
 * unexpected ones with their stack. Returns the exit code.
 */
function exitCodeOf(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : Exit.usage;
  if (error instanceof ConfigError || error instanceof CommandError) {
    report(error.message);
    return error instanceof ConfigError ? EXIT_CONFIG : error.exitCode;
  }
  if (isFileError(error)) {
    report(`${error.path} can't be used: ${error.message}`);
    return Exit.unavailable;
  }
  if (error instanceof UnsupportedSystem) {
    report(error.message);
    return Exit.unavailable;
  }
  report(error instanceof Error ? (error.stack ?? error.message) : String(error));
  return 1;
}

function report(message: string): void {
  process.stderr.write(`holdfast: ${redact(message)}\n`);
}

// `run` leaves standard output to its command: Node changes the mode of a pipe when it opens the stream.
if (process.argv[2] !== 'run') watchOutput({ onlyPrints: LISTINGS.has(process.argv[2]) });

// A request to reload may come while the service still loads its code. It reads its files afterwards.
if (process.argv[2] === 'serve') process.on('SIGHUP', () => {});

try {
  const program = await build(process.argv[2]);
  await program.parseAsync();
} catch (error) {
  process.exit(exitCodeOf(error));
}
