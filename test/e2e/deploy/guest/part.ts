/** A part of the suite is a file of tests that build on each other in one guest, with the commands of a guide. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import { printToStderr } from '../../../../src/cli/dev/programs/provide.ts';
import { useFolder } from '../../../folder.ts';
import { until } from '../../../../harness/patience.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { Guest } from './guest.ts';

// The test runner stops its workers with SIGTERM, which alone would leave QEMU running.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

/** @param diagnose runs the commands whose output the log needs after a failure */
export function useGuest(name: string, diagnose: () => Promise<unknown>): Guest {
  const guest = new Guest(useFolder(), join(ROOT, 'reports', `deploy-${name}.log`));
  let hasFailed = false;
  beforeAll(() => guest.prepare());
  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step failed'));
  afterEach(async ({ task }) => {
    if (task.result?.state !== 'fail') return;
    await diagnose().catch(() => undefined);
    printToStderr(`"${task.name}" failed; see ${guest.log}`);
    if (process.env['HOLDFAST_DEPLOY_PAUSE']) await pause(guest, task.result.errors?.[0].message);
    else hasFailed = true;
  });
  afterAll(() => guest.cutPower());
  return guest;
}

async function pause({ folder }: Guest, cause = ''): Promise<void> {
  const marker = join(folder, 'paused');
  writeFileSync(marker, '');
  printToStderr(`${cause}\nLog in with ssh -F ${folder}/ssh-config guest, and delete ${marker} to continue.`);
  await until(() => !existsSync(marker), { timeout: Infinity });
}

/** Splits a script before the first line that contains `text`. */
export function splitAt(script: string, text: string): [string, string] {
  if (!script.includes(text)) throw new Error(`the guide no longer has "${text}" in:\n${script}`);
  const start = script.lastIndexOf('\n', script.indexOf(text)) + 1;
  return [script.slice(0, start), script.slice(start)];
}

/** Replaces the examples in a script. */
export function filledIn(script: string, values: Readonly<Record<string, string>>): string {
  return Object.entries(values).reduce((text, [example, value]) => {
    if (!text.includes(example)) throw new Error(`the guide no longer has "${example}" in:\n${script}`);
    return text.replaceAll(example, () => value);
  }, script);
}
