/** The commands in a terminal. Needs bash, script(1) of util-linux and timeout(1). */
import { describe, it } from 'vitest';
import { widthOf } from '../../../src/cli/client/fitting.ts';
import { readProcFile, sendSignal } from '../../../src/cli/client/run/process-table.ts';
import { works } from '../../../src/cli/dev/programs/provide.ts';
import { useServer } from '../../client/live/server.ts';
import { startIfInstalled } from '../../../harness/servers/installed.ts';
import { testScenarios } from './scenarios.ts';
import type { Started } from './started.ts';
import { until } from '../../../harness/patience.ts';
import { useWorkspaces, type Workspace } from './workspace.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);

const isInstalled = async (): Promise<boolean> =>
  (await Promise.all(['script', 'bash', 'timeout'].map((name) => works(name, ['--version'])))).every(Boolean);
const hasTools = await startIfInstalled('script, bash or timeout', isInstalled, async () => true);

function inTerminal(workspace: Workspace, command: string, variables: Record<string, string> = {}): Started {
  return workspace.start('script', ['-qec', command, '/dev/null'], {
    SHELL: '/bin/sh',
    TERM: 'dumb',
    ...variables,
  });
}

/** An interactive shell. Its prompt shows a counter and the last exit code. */
class Terminal {
  readonly workspace = newWorkspace();
  readonly shell: Started;
  private prompts = 0;

  constructor(RUN: string) {
    const shell = `PS1='<$((n += 1)):$?>' exec bash --norc --noprofile -i`;
    this.shell = inTerminal(this.workspace, shell, { RUN, HISTFILE: '/dev/null' });
  }

  type(text: string): void {
    this.shell.process.stdin!.write(text);
  }

  /** Waits for the next prompt, and returns its exit code. */
  async prompt(): Promise<number> {
    return Number((await this.shell.waitForOutput(new RegExp(`<${++this.prompts}:(\\d+)>`)))[1]);
  }

  /** Waits until a file has this text. */
  wrote(file: string, text: string): Promise<unknown> {
    return until(() => this.workspace.read(file).includes(text));
  }
}

const CTRL_C = '\u0003';
const CTRL_Z = '\u001a';

const SESSIONS: readonly (readonly [string, (terminal: Terminal) => Promise<unknown>, unknown])[] = [
  [
    'Ctrl-C ends a script of several steps',
    async (terminal) => {
      terminal.workspace.script('steps', 'for n in 1 2; do $RUN sh -c "echo $n >>log; exec cat"; done');
      terminal.type('bash steps\n');
      await terminal.wrote('log', '1');
      terminal.type(CTRL_C);
      return [await terminal.prompt(), terminal.workspace.read('log')];
    },
    [130, '1\n'],
  ],
  [
    'a script continues after a step that handles Ctrl-C',
    async (terminal) => {
      terminal.workspace.script(
        'steps',
        `echo $$ >pid; $RUN sh -c 'trap "exit 130" INT; echo 1 >>log; while [ -d bin ]; do sleep 0.02; done'; echo $? >>log`,
      );
      terminal.type('bash steps\n');
      await terminal.wrote('log', '1');
      // Bash survives the signal only once it has begun to wait for the step.
      await until(() => readProcFile(Number(terminal.workspace.read('pid')), 'stat')!.includes(') S '));
      terminal.type(CTRL_C);
      return [await terminal.prompt(), terminal.workspace.read('log')];
    },
    [0, '1\n130\n'],
  ],
  [
    'Ctrl-C reaches a command in a process group of its own',
    async (terminal) => {
      terminal.type(`$RUN timeout 600 sh -c 'echo up >log; exec sleep 600'\n`);
      await terminal.wrote('log', 'up');
      terminal.type(CTRL_C);
      return terminal.prompt();
    },
    130,
  ],
  [
    'a command in a pipeline asks for a password',
    async (terminal) => {
      terminal.type(
        `echo piped | $RUN sh -c 'echo asks >log; read word </dev/tty; echo $word; cat' | tee copy\n`,
      );
      await terminal.wrote('log', 'asks');
      terminal.type('sesame\n');
      return [await terminal.prompt(), terminal.workspace.read('copy')];
    },
    [0, 'sesame\npiped\n'],
  ],
  [
    'Ctrl-Z and fg',
    async (terminal) => {
      terminal.type(
        `$RUN sh -c 'trap "echo on >>log" CONT; echo up >log; until read word; do :; done; echo $word >>log'\n`,
      );
      await terminal.wrote('log', 'up');
      terminal.type(CTRL_Z);
      const stopped = await terminal.prompt();
      terminal.type('fg\n');
      await terminal.wrote('log', 'on');
      terminal.type('typed\n');
      return [stopped, await terminal.prompt(), terminal.workspace.read('log')];
    },
    [148, 0, 'up\non\ntyped\n'],
  ],
  [
    'settings of the terminal outlast the command',
    async (terminal) => {
      terminal.type(`sh -c '$RUN stty -echo; stty -a | grep -o " -echo " >log; stty echo'\n`);
      return [await terminal.prompt(), terminal.workspace.read('log')];
    },
    [0, ' -echo \n'],
  ],
  [
    'a file descriptor with a high number',
    async (terminal) => {
      terminal.type(`$RUN cat <(echo one) /dev/fd/11 11< <(echo two) >log\n`);
      return [await terminal.prompt(), terminal.workspace.read('log')];
    },
    [0, 'one\ntwo\n'],
  ],
];

describe.skipIf(!hasTools)('in a terminal', () => {
  testScenarios(newWorkspace, (workspace, variables) => inTerminal(workspace, 'exec ./scenario', variables));

  it.concurrent.for(SESSIONS)(
    '%s, with and without holdfast run',
    async ([name, use, expected], { expect }) => {
      const lock = name.replaceAll(/\W/g, '-');
      for (const run of ['', `holdfast run ${lock} --`]) {
        const terminal = new Terminal(run);
        await terminal.prompt();
        expect(await use(terminal), run).toEqual(expected);
        terminal.type('exit\n');
        await terminal.shell.exited;
      }
      expect(await live.client().get(lock)).toMatchObject({ held: false });
    },
  );

  it('Ctrl-C ends a script that waits for its lock', async ({ expect }) => {
    await using _ = await live.client().acquire('busy');
    const terminal = new Terminal('holdfast run busy --');
    await terminal.prompt();
    terminal.workspace.script('steps', '$RUN true; echo on >log');
    terminal.type('bash steps\n');
    await terminal.shell.waitForOutput(/waiting for "busy"/);
    terminal.type(CTRL_C);
    expect([await terminal.prompt(), terminal.workspace.read('log')]).toEqual([130, '']);
    terminal.type('exit\n');
  });

  it('a lost lock ends a step under timeout, and not the rest of the pipeline', async ({ expect }) => {
    const workspace = newWorkspace();
    const step = `timeout 600 sh -c "echo up; exec sleep 600"; true`;
    const shell = inTerminal(
      workspace,
      `holdfast run timed -- sh -c '${step}' | { cat; echo "end of input"; }`,
    );
    await shell.waitForOutput(/up/);
    await live.client().forceRelease('timed', { reason: 'test' });
    await shell.waitForOutput(/end of input/);
    expect(await shell.exited).toMatchObject({ code: 0 });
  });

  const views = ['top --prefix wide/', 'ls wide/', 'watch "$LOCK"', 'get "$LOCK"'];
  it.concurrent.for(views.flatMap((view) => [40, 80].map((columns) => [view, columns] as const)))(
    '%s fits %i columns',
    async ([view, columns], { expect }) => {
      const LOCK = `wide/${'注文'.repeat(30)}-end`;
      await live.client({ owner: 'deployer@'.repeat(10) }).acquire(LOCK, { mode: 'semaphore', limit: 100 });
      const shell = inTerminal(newWorkspace(), `stty cols ${columns} rows 24; exec holdfast ${view}`, {
        LOCK,
      });
      await shell.waitForOutput(/(WAITING|OWNER)[^]*…[^]*\n\n$/);
      shell.process.stdin!.write(CTRL_C);
      await shell.exited;
      // oxlint-disable-next-line no-control-regex
      const lines = shell.stdout.replaceAll(/\u001b\[\d*[a-zA-Z]/g, '').split('\r\n');
      expect(Math.max(...lines.map(widthOf))).toBeLessThanOrEqual(columns);
      // A name that the user typed may be left out.
      if (!view.includes('$LOCK')) expect(shell.stdout).toContain('-end');
      if (view.startsWith('get') && columns === 80) expect(shell.stdout).toContain('FENCING TOKEN');
    },
  );

  it('completes commands and flags in bash', async ({ expect }) => {
    const workspace = newWorkspace();
    const complete = async (...words: string[]): Promise<string[]> => {
      const line = `COMP_WORDS=(${words.map((word) => `'${word}'`).join(' ')}); COMP_CWORD=${words.length - 1}`;
      const script = `source <(holdfast completion bash); ${line}; _holdfast; echo "\${COMPREPLY[*]}."`;
      return (await workspace.start('bash', ['-c', script]).waitForOutput(/^(.*)\.$/m))[1].split(' ');
    };
    expect(await complete('holdfast', 're')).toEqual(['renew', 'release']);
    expect(await complete('holdfast', 'run', 'x', '--lost')).toEqual(['--lost-exit-code']);
    expect(await complete('holdfast', 'keys', 'cr')).toEqual(['create']);
    expect(await complete('holdfast', 'run', 'x', '--', '--lost')).toEqual(['']);
  });
});

describe.skipIf(!hasTools)('a server whose terminal is closed', () => {
  it.for([
    ['sh serve 2>&1 | tee log', 'stops'],
    ['sh serve >log 2>&1', 'stops'],
    ['nohup sh serve >log 2>&1', 'reloads'],
  ])('%s: it %s', async ([command, outcome], { expect, onTestFinished }) => {
    const terminal = new Terminal('');
    const { workspace } = terminal;
    workspace.script('serve', 'echo $$ >pid; exec holdfast serve --port 0 --workers 1 --data data');
    terminal.type(`${command}\n`);
    const url = await until(() => /http:\/\/127[\d.:]+/.exec(workspace.read('log'))![0]);
    const pid = Number(workspace.read('pid'));
    onTestFinished(() => void sendSignal(pid, 'SIGKILL'));
    await until(async () => (await fetch(`${url}/readyz`)).ok);
    terminal.shell.process.kill('SIGKILL');
    if (outcome === 'stops') return until(() => expect(fetch(`${url}/healthz`)).rejects.toThrow());
    await terminal.shell.exited;
    // The shell sends one too, but the test can't tell when.
    sendSignal(pid, 'SIGHUP');
    for (let i = 0; i < 5; i++) expect((await fetch(`${url}/readyz`)).status).toBe(200);
  });
});
