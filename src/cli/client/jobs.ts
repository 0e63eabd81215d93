/** `holdfast jobs ls`, `show`, `reset` and `skip`. The client library has no calls for these routes. */
import { badRequest, HoldfastError } from '../../client/errors.ts';
import { changedPathMessage, wellFormed } from '../../client/transport/lock-path.ts';
import { queryOf } from '../../client/transport/reading.ts';
import type { Firing, JobFirings, JobList } from '../../protocol/responses.ts';
import { CommandError, Exit } from '../exit.ts';
import { ClusterReader } from './cluster-reader.ts';
import type { Layout } from './fitting.ts';
import { isTerminal, printHint, type Row, writeJson, writeTable } from './output.ts';
import { withinRateLimit } from './retries.ts';
import type { ServiceFlags } from './service.ts';
import { quoted, showDuration } from './text.ts';

export interface SkipFlags extends ServiceFlags {
  readonly keep?: number;
}

interface Page {
  readonly nextCursor?: string | undefined;
}

const PAGE = 1_000;
const HEADER: Row = ['KEY', 'OUTCOME', 'OWNER', 'STARTED', 'TOOK', 'ATTEMPTS'];
const LAYOUT: Layout = { text: ['NAME', 'KEY', 'OWNER'], optional: ['ATTEMPTS', 'TOOK', 'OWNER'] };

export async function ls(prefix: string | undefined, flags: ServiceFlags): Promise<void> {
  const jobs: JobList['jobs'][number][] = [];
  for await (const page of new JobRoutes(flags).pages<JobList>('/v1/jobs', prefix)) jobs.push(...page.jobs);
  if (flags.json) return writeJson({ jobs });
  if (jobs.length === 0) return printHint('No job has a record.');
  const rows = jobs
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, last, failing }) => [name, ...rowOf(last), failing ? 'failing' : '']);
  writeTable({ header: ['NAME', ...HEADER, 'STATE'], rows, layout: LAYOUT });
}

export async function show(name: string, flags: ServiceFlags): Promise<void> {
  const firings: Firing[] = [];
  const routes = new JobRoutes(flags);
  for await (const page of routes.pages<JobFirings>(pathOf(name)))
    firings.push(...routes.firingsIn(page, name));
  if (flags.json) writeJson({ name, firings });
  else if (firings.length === 0) printHint(`${quoted(name)} has no records.`);
  else writeTable({ header: HEADER, rows: firings.map(rowOf), layout: LAYOUT });
}

export async function reset(name: string, key: string, flags: ServiceFlags): Promise<void> {
  const firing = `the firing ${quoted(key)} of ${quoted(name)}`;
  await new JobRoutes(flags).change(name, 'reset', { key }).catch((error: unknown) => {
    const code = error instanceof HoldfastError ? error.code : '';
    if (code === 'not_found') throw new CommandError(Exit.usage, `${firing} has no record`, { cause: error });
    if (code !== 'lock_held') throw error;
    throw new CommandError(Exit.notAcquired, `${firing} is running`, { cause: error });
  });
  if (flags.json) writeJson({ name, key });
  else if (isTerminal()) process.stdout.write(`The firing ${quoted(key)} can run again.\n`);
}

export async function skip(name: string, key: string, flags: SkipFlags): Promise<void> {
  await new JobRoutes(flags).change(name, 'skip', { key, keepMs: flags.keep });
  if (flags.json) writeJson({ name, key });
  else if (isTerminal()) process.stdout.write(`The firing ${quoted(key)} is skipped.\n`);
}

function rowOf({ key, outcome, skipped, owner, startedAt, endedAt, attempts }: Firing): Row {
  const hasRun = endedAt !== null && attempts > 0;
  const took = hasRun ? showDuration(Date.parse(endedAt) - Date.parse(startedAt)) : '';
  return [key, skipped ? 'skipped' : outcome, owner, startedAt, took, String(attempts)];
}

function pathOf(name: string): string {
  // A URL with such a name is that of another route.
  if (/^\.{0,2}$/.test(name)) throw badRequest(`${quoted(name)} is not a valid name`);
  return `/v1/jobs/${encodeURIComponent(wellFormed(name))}`;
}

/** The requests of one command. They all go to one cluster, even if the addresses lead to several. */
class JobRoutes {
  private readonly reader: ClusterReader;

  constructor(flags: ServiceFlags) {
    this.reader = new ClusterReader(flags);
  }

  async *pages<T extends Page>(path: string, prefix?: string): AsyncGenerator<T> {
    let cursor: string | undefined;
    do {
      const page: T = await this.read(`${path}?${queryOf({ prefix, limit: PAGE, cursor })}`);
      yield page;
      cursor = page.nextCursor;
    } while (cursor !== undefined);
  }

  /** @throws HoldfastError if the page is about another job */
  firingsIn(page: JobFirings, name: string): readonly Firing[] {
    if (page.name !== name) throw badRequest(changedPathMessage(this.reader.server.url, name));
    return page.firings;
  }

  /**
   * Reads the job first. That finds a server that responds, has these routes and sees the right name, so the change
   * is sent only once: a late copy of a reset could delete the success of the next attempt.
   */
  async change(name: string, action: 'reset' | 'skip', body: object): Promise<void> {
    const path = pathOf(name);
    this.firingsIn(await this.read(`${path}?limit=1`), name);
    await this.reader.post(`${path}/${action}`, body, 204);
  }

  private read<T>(path: string): Promise<T> {
    return withinRateLimit(() => this.reader.read(path));
  }
}
