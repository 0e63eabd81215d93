/** A temporary folder in which shell scripts find `holdfast`, as after an installation. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll } from 'vitest';
import { sendSignal } from '../../../src/cli/client/run/process-table.ts';
import type { LiveServer } from '../../client/live/server.ts';
import { MAIN, Started } from './started.ts';
import { useFolder } from '../../folder.ts';

export class Workspace {
  readonly path: string;
  private readonly url: string;
  private readonly started: Started[] = [];

  constructor(parent: string, url: string) {
    this.path = mkdtempSync(join(parent, 'workspace-'));
    this.url = url;
    mkdirSync(join(this.path, 'bin'));
    symlinkSync(MAIN, join(this.path, 'bin/holdfast'));
    // `await FILE TEXT` waits until the file contains the text. It gives up when the workspace is removed.
    this.script('bin/await', 'until grep -qs "$2" "$1"; do [ -d bin ] || exit; sleep 0.02; done');
  }

  script(name: string, text: string): void {
    writeFileSync(join(this.path, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  }

  /** Returns the bytes of a file as Latin-1, or '' if the file does not exist. */
  read(name: string): string {
    const path = join(this.path, name);
    return existsSync(path) ? readFileSync(path, 'latin1') : '';
  }

  /** Starts a program in its own session, so that signals to its process group don't reach the test. */
  start(program: string, args: readonly string[], variables: Record<string, string> = {}): Started {
    const PATH = [join(this.path, 'bin'), dirname(process.execPath), process.env['PATH']].join(':');
    const started = new Started(this.url, args, program, {
      cwd: this.path,
      detached: true,
      env: { PATH, ...variables },
    });
    this.started.push(started);
    return started;
  }

  /** Kills what a failed test has left running. */
  stop(): void {
    for (const { process: child } of this.started) {
      if (child.exitCode === null && child.signalCode === null) sendSignal(-child.pid!, 'SIGKILL');
    }
  }
}

/** Returns a function that creates workspaces. They are removed after the tests. */
export function useWorkspaces(live: LiveServer): () => Workspace {
  const folder = useFolder();
  const workspaces: Workspace[] = [];
  afterAll(() => {
    for (const workspace of workspaces) workspace.stop();
  });
  return () => {
    const workspace = new Workspace(folder, live.server.url);
    workspaces.push(workspace);
    return workspace;
  };
}
