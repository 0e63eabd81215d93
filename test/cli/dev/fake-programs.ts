/** Gives each test an empty cache, and a folder for fake programs at the start of PATH. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, vi } from 'vitest';

/** Contains bin/ and cache/. */
export let folder: string;

/** @param variable the variable that overrides the search for the program. It starts unset */
export function useFakePrograms(variable: string): void {
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-test-provide-'));
    mkdirSync(join(folder, 'bin'));
    vi.stubEnv('PATH', `${join(folder, 'bin')}:/usr/bin:/bin`);
    vi.stubEnv('XDG_CACHE_HOME', join(folder, 'cache'));
    vi.stubEnv(variable, undefined);
  });
  afterEach(() => {
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true, force: true });
  });
}

/** Writes a shell script into the folder in PATH, and returns its path. */
export function script(name: string, ...lines: string[]): string {
  const path = join(folder, 'bin', name);
  writeFileSync(path, ['#!/bin/sh', ...lines, ''].join('\n'), { mode: 0o755 });
  return path;
}
