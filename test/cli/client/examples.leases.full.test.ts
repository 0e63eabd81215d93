/**
 * Runs the shell examples of the manual and of --help, once with the lock free and once while somebody else
 * holds it. Each example gets a lock of its own.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { addClientCommands } from '../../../src/cli/client/program.ts';
import { useServer } from '../../client/live/server.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import type { Started } from './started.ts';
import { until } from '../../../harness/patience.ts';
import { useWorkspaces, type Workspace } from './workspace.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);

const LOCK_NAME = /(?<= )(deploy|reindex|nightly|mail(-api)?|migrate-shop)(?=[ \n)]|$)/g;
const WORK = ['build.sh', 'deploy.sh', 'backup.sh', 'send-mails.sh', 'migrate.sh', 'server.sh'];

function newProgram(): Command {
  const program = new Command('holdfast').exitOverride();
  addClientCommands(program);
  return program;
}

const withSubcommands = (command: Command): Command[] => [
  command,
  ...command.commands.flatMap(withSubcommands),
];

function helpBlocks(): string[] {
  return withSubcommands(newProgram()).flatMap((command) => {
    let help = '';
    command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
    return help.split('\nExamples:\n').slice(1);
  });
}

function pageBlocks(page: string): string[] {
  const text = readFileSync(join(ROOT, 'docs', 'guides', page), 'utf8');
  return [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block);
}

/** A block with `acquire` is one script. In other blocks, each line is an example. */
const EXAMPLES = [
  ...new Set(
    [...pageBlocks('commands.md'), ...pageBlocks('recipes.md'), ...helpBlocks()]
      .map((block) => block.replaceAll(/^ +| +#.*$/gm, '').trim())
      .flatMap((block) => (block.includes('holdfast acquire') ? [block] : block.split('\n'))),
  ),
];
const matching = (pattern: RegExp): string[] => EXAMPLES.filter((example) => pattern.test(example));
const LOCKING = matching(/holdfast (run|acquire) /);
const WITH_TOKEN = matching(/^holdfast (renew|release|verify)\b/);
const READING = matching(/^holdfast (get|blocked|ls|top|watch|wait|status|force-release)\b/);
/** These examples acquire no lock. The tests of these commands run them against a server. */
const OTHERS = matching(/holdfast (jobs|shards|completion|cancel-wait) /);

let count = 0;

/** Creates a workspace in which each program that the examples call records that it ran. */
function prepare(): { workspace: Workspace; name: string } {
  const workspace = newWorkspace();
  for (const script of WORK) workspace.script(script, 'echo ran >>log');
  workspace.script('reindex.js', "require('node:fs').appendFileSync('log', 'ran\\n');");
  workspace.script('bin/npx', 'shift 2; exec "$@"');
  workspace.script('bin/jq', 'cat');
  return { workspace, name: `example-${count++}` };
}

function start(workspace: Workspace, name: string, example: string, variables = {}): Started {
  const script = example.replaceAll(LOCK_NAME, name).replace('--wait 1m', '--wait 10ms');
  return workspace.start('sh', ['-c', script], variables);
}

describe('the shell examples', () => {
  it('are all covered here', () => {
    expect([...LOCKING, ...WITH_TOKEN, ...READING, ...OTHERS].sort()).toEqual(EXAMPLES.toSorted());
    expect(matching(/holdfast acquire/)).toHaveLength(2);
  });

  it.concurrent.for(LOCKING)('work only with the lock: %s', async (example, { expect }) => {
    const { workspace, name } = prepare();
    const client = live.client();
    const limit = Number(/--limit (\d+)/.exec(example)?.[1] ?? 0);
    const options = limit > 0 ? { mode: 'semaphore' as const, limit } : {};
    const held = await Promise.all(Array.from({ length: limit || 1 }, () => client.acquire(name, options)));
    let shell = start(workspace, name, example);
    const waits = !/--wait|--keep/.test(example);
    if (waits) await until(async () => (await client.get(name)).queueLength > 0, { interval: 20 });
    else expect(await shell.exited).toMatchObject({ code: 75 });
    expect(workspace.read('log')).toBe('');

    await Promise.all(held.map((lock) => lock.release()));
    if (!waits) shell = start(workspace, name, example);
    expect(await shell.exited).toMatchObject({ code: 0 });
    expect(workspace.read('log')).toBe('ran\n'.repeat(example.match(/\.(sh|js)\b/g)!.length));
    expect((await client.get(name)).held).toBe(example.includes('--keep'));
  });

  it('stop a script that has lost its lock at the next renewal', async () => {
    const { workspace, name } = prepare();
    workspace.script('build.sh', `holdfast force-release ${name} --reason test`);
    const [example] = matching(/holdfast acquire[^]*holdfast renew/);
    expect(await start(workspace, name, example).exited).toMatchObject({ code: 76 });
    expect(workspace.read('log')).toBe('');
  });

  it.concurrent.for(WITH_TOKEN)('succeed only for the holder: %s', async (example, { expect }) => {
    const { workspace, name } = prepare();
    const lock = await live.client().acquire(name);
    const { lockToken, fencingToken } = lock;
    workspace.script('bin/token', `echo '${lockToken}' >token-file`);
    const script = `token; ${example.replace(/token \d+/, `token ${fencingToken}`)}`;
    const variables = example.startsWith('holdfast verify ||')
      ? { HOLDFAST_LOCK: name, HOLDFAST_FENCING_TOKEN: String(fencingToken) }
      : { HOLDFAST_LOCK_TOKEN: example.includes('<') ? '' : lockToken };
    expect(await start(workspace, name, script, variables).exited).toMatchObject({ code: 0 });

    // The example may have released it.
    await lock.release().catch(() => undefined);
    await using _ = await live.client().acquire(name);
    const next = example.includes('release') ? '' : '\n./deploy.sh';
    const { code } = await start(workspace, name, script + next, variables).exited;
    expect([code, workspace.read('log')]).toEqual([example.includes('verify') ? 1 : 76, '']);
  });

  it.concurrent.for(READING)('work on a free and on a held lock: %s', async (example, { expect }) => {
    const { workspace, name } = prepare();
    if (example.includes('watch')) {
      const watching = start(workspace, name, `exec ${example}`);
      await watching.waitForOutput(/free/);
      await live.client().acquire(name);
      await watching.waitForOutput(/exclusive/);
      return watching.signal('SIGTERM');
    }
    for (const isHeld of [false, true]) {
      if (isHeld) await live.client().acquire(name);
      const shell = start(workspace, name, example);
      expect([(await shell.exited).code, shell.stderr]).toEqual([0, '']);
    }
  });

  it.each(OTHERS)('name commands and flags that exist: %s', (example) => {
    const program = newProgram();
    let calls = 0;
    for (const command of withSubcommands(program)) {
      if (command.commands.length === 0) command.action(() => void calls++);
    }
    program.parse(/holdfast ([^|)]*)/.exec(example)![1].match(/"[^"]*"|\S+/g)!, { from: 'user' });
    expect(calls).toBe(1);
  });
});
