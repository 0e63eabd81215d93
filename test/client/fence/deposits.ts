/** The race that loses an update unless the token reaches the resource before the read. */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import * as fence from '../../../src/client/fence/index.ts';

/** Neighbours of 16 digits, which a rounding to 15 digits would confuse. */
export const OLD_TOKEN = 1_798_441_234_567_890;
export const NEW_TOKEN = OLD_TOKEN + 1;

/** Reads the balance under the token, and writes what `change` returns for it. */
export type Deposit = (token: number, change: (balance: number) => Promise<number>) => Promise<unknown>;

/**
 * The old holder reads and stalls. The new holder reads, the old one writes its 10, and the new one
 * writes its 25. Returns the old holder's result or error.
 */
export async function raceDeposits(deposit: Deposit): Promise<unknown> {
  const [oldHasRead, newHasRead] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const late = deposit(OLD_TOKEN, async (balance) => {
    oldHasRead.resolve();
    await newHasRead.promise;
    return balance + 10;
  }).catch((error: unknown) => error);
  await Promise.race([oldHasRead.promise, late]);
  await deposit(NEW_TOKEN, async (balance) => {
    newHasRead.resolve();
    await late;
    return balance + 25;
  });
  return late;
}

export const STALE = { fencingToken: OLD_TOKEN, highestToken: NEW_TOKEN };

/** The code blocks in a section of docs/guides/fencing.md. */
export function printed(heading: string): string[] {
  const guide = readFileSync(new URL('../../../docs/guides/fencing.md', import.meta.url), 'utf8');
  const section = guide.split(/^#+ /m).find((text) => text.startsWith(`${heading}\n`))!;
  return Array.from(section.matchAll(/^```\w+\n(.*?)^```/gms), ([, code]) => code);
}

/** Runs an example of the guide with these variables, and with what it imports. */
export async function runPrinted(code: string, variables: object): Promise<void> {
  const scope = { ...fence, ...variables };
  const body = `return (async () => { ${code.replaceAll(/^import .*/gm, '')} })()`;
  await compileFunction(body, Object.keys(scope))(...Object.values(scope));
}
