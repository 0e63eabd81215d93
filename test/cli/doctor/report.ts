/** Runs `holdfast doctor --json`. */
import { expect } from 'vitest';
import type { Finding } from '../../../src/platform/finding.ts';
import { holdfast } from '../command.ts';

export interface Report {
  readonly code: number;
  /** Everything that the command printed. */
  readonly output: string;
  readonly checks: readonly Finding[];
  /** Each finding of the checks whose names begin with `prefix`, as `status subject: message; fix`. */
  lines(prefix: string): string[];
  readonly failures: readonly Finding[];
}

export async function doctor(
  args: readonly string[],
  folder: string,
  env: Readonly<Record<string, string>> = {},
): Promise<Report> {
  // A port would turn the settings of a sink into those of a server.
  const isSink = (args.includes('--postgres') || args.includes('--s3')) && !args.includes('--data');
  const { code, stdout, stderr } = await holdfast(['doctor', '--json', ...args], folder, {
    ...(!isSink && { HOLDFAST_PORT: '0' }),
    ...env,
  });
  expect(stderr).toBe('');
  const { ok, checks } = JSON.parse(stdout) as { ok: boolean; checks: Finding[] };
  expect(code).toBe(ok ? 0 : 1);
  for (const { status, fix } of checks) expect(fix === undefined).toBe(status === 'ok');
  return {
    code,
    output: stdout,
    checks,
    failures: checks.filter(({ status }) => status === 'fail'),
    lines: (prefix) =>
      checks
        .filter(({ check }) => check.startsWith(prefix))
        .map(({ status, subject, message, fix }) => `${status} ${subject}: ${message}; ${fix ?? ''}`),
  };
}

/** Matches a list of strings, each against its pattern. */
export function matching(...patterns: readonly RegExp[]): unknown[] {
  return patterns.map((pattern) => expect.stringMatching(pattern) as unknown);
}
