/**
 * `holdfast force-release --prefix` and `--owner`. It lists all matching claims first, and then ends each by its
 * fencing token. So a claim that is granted meanwhile stays, even on a listed lock.
 */
import { type Holdfast, HoldfastError } from '../../client/index.ts';
import { CommandError, Exit } from '../exit.ts';
import { lockPages } from './lock-pages.ts';
import { writeJson, writeTable } from './output.ts';
import { retrying } from './retries.ts';
import { noticeLine, openClient } from './service.ts';
import type { ForceFlags } from './states.ts';
import { quoted } from './text.ts';

const SAMPLE = 10;
/** Enough for large commits, and too few to delay the renewals of others. */
const OPEN_RELEASES = 1_000;
const PROGRESS_MS = 2_000;
const PAGE_TIMEOUT_MS = 15_000;
/** A long run must outlast a failover. */
const RETRY_FOR_MS = 60_000;
/** A wrong address should fail soon. */
const FIRST_RETRY_FOR_MS = 5_000;

type Claim = readonly [name: string, fencingToken: number];

class Matches {
  matched = 0;
  released = 0;
  /** Claims that had ended by the time of their release. */
  ended = 0;
  readonly endedSample: { name: string; fencingToken: number }[] = [];
  readonly sample: { name: string; owner: string; sessionOwner: string | undefined; fencingToken: number }[] =
    [];
  /** Arrays of `Claim` as JSON, because millions of objects would exceed the heap. */
  readonly pages: Buffer[] = [];

  *claims(): Generator<Claim> {
    for (const page of this.pages) yield* JSON.parse(page.toString()) as Claim[];
  }

  get progress(): string {
    const rest = this.ended === 0 ? '' : `; ${this.ended} had already ended`;
    return `${this.released} of ${this.matched} claims released${rest}`;
  }
}

export async function forceMatching(flags: ForceFlags): Promise<void> {
  checkFlags(flags);
  const matches = new Matches();
  const say = (notice: string): void => void process.stderr.write(noticeLine(notice, flags.json));
  const showing = (progress: () => string, work: Promise<void>): Promise<void> => {
    const timer = setInterval(() => say(progress()), PROGRESS_MS);
    return work.finally(() => clearInterval(timer));
  };
  await showing(() => `listing: ${matches.matched} claims so far`, list(flags, matches));
  if (!flags.json) describe(matches);
  if (flags.yes) {
    try {
      await showing(() => matches.progress, release(openClient(flags), matches, flags.reason!));
    } catch (error) {
      say(`stopped with ${matches.progress}`);
      throw error;
    }
  }
  const { matched, released, ended, sample, endedSample } = matches;
  if (flags.json) writeJson({ matched, released, ended, sample, endedSample });
  else if (flags.yes) report(matches);
  else if (matched > 0)
    process.stdout.write(
      'Nothing was released. Add --yes and --reason to release the claims that match then.\n',
    );
  // A cleanup script that finds nothing to do has succeeded, so it gets exit code 0 and nothing on standard error.
  if (matched === 0 && !flags.json)
    process.stdout.write(`Nothing matched: no claim has ${describeFilter(flags)}.\n`);
}

function describeFilter({ prefix, owner }: ForceFlags): string {
  const ofName = prefix === undefined ? [] : [`a lock name that begins with ${quoted(prefix)}`];
  const ofOwner = owner === undefined ? [] : [`the owner ${quoted(owner)}`];
  return [...ofName, ...ofOwner].join(' and ');
}

function checkFlags({ prefix, owner, yes, reason }: ForceFlags): void {
  const fail = (message: string): never => {
    throw new CommandError(Exit.usage, message);
  };
  if (prefix === undefined && owner === undefined) fail('name a lock, or use --prefix or --owner');
  // An unset variable in a script must not match everything.
  if (prefix === '' || owner === '') fail(`${prefix === '' ? '--prefix' : '--owner'} must not be empty`);
  if (yes && !reason) fail('--yes needs a --reason');
}

async function list(flags: ForceFlags, matches: Matches): Promise<void> {
  const { owner: wanted } = flags;
  const pages = lockPages(flags, PAGE_TIMEOUT_MS, (read, isFirst) =>
    retrying(read, isFirst ? FIRST_RETRY_FOR_MS : RETRY_FOR_MS),
  );
  for await (const locks of pages) {
    const claims: Claim[] = [];
    for (const { name, holders, sessionOwners } of locks) {
      for (const { owner, fencingToken } of holders) {
        const sessionOwner = sessionOwners?.[fencingToken];
        // A shared lock is listed with all its holders.
        if (wanted !== undefined && owner !== wanted && sessionOwner !== wanted) continue;
        claims.push([name, fencingToken]);
        if (matches.matched++ < SAMPLE) matches.sample.push({ name, owner, sessionOwner, fencingToken });
      }
    }
    if (flags.yes) matches.pages.push(Buffer.from(JSON.stringify(claims)));
  }
}

function describe({ matched, sample }: Matches): void {
  const ending = matched === 0 ? '.' : matched > SAMPLE ? ', such as:' : ':';
  process.stdout.write(`${matched} ${matched === 1 ? 'claim matches' : 'claims match'}${ending}\n`);
  if (matched === 0) return;
  writeTable({
    header: ['NAME', 'OWNER', 'FENCING TOKEN'],
    rows: sample.map(({ name, owner, sessionOwner = '', fencingToken }) => [
      name,
      owner || sessionOwner,
      String(fencingToken),
    ]),
    layout: { text: ['NAME', 'OWNER'], optional: [] },
  });
}

function report({ progress, ended, endedSample }: Matches): void {
  process.stdout.write(`${progress}${ended === 0 ? '.' : ended > SAMPLE ? ', such as:' : ':'}\n`);
  if (ended === 0) return;
  writeTable({
    header: ['NAME', 'FENCING TOKEN'],
    rows: endedSample.map(({ name, fencingToken }) => [name, String(fencingToken)]),
    layout: { text: ['NAME'], optional: [] },
  });
}

async function release(client: Holdfast, matches: Matches, reason: string): Promise<void> {
  // The first failure closes the generator, which stops all loops.
  const claims = matches.claims();
  const loops = Array.from({ length: OPEN_RELEASES }, async () => {
    for (const [name, fencingToken] of claims) {
      try {
        await retrying(() => client.forceRelease(name, { reason, fencingToken }), RETRY_FOR_MS);
        matches.released++;
      } catch (error) {
        if (!(error instanceof HoldfastError) || error.code !== 'not_held') throw error;
        if (matches.ended++ < SAMPLE) matches.endedSample.push({ name, fencingToken });
      }
    }
  });
  for (const result of await Promise.allSettled(loops)) if (result.status === 'rejected') throw result.reason;
}
