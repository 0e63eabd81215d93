/** The locks that match a search, sorted and in pages. The states of the visible locks stay up to date. */
import { useMemo } from 'preact/hooks';
import { count, counted, duration, moment } from '../format.ts';
import { Empty, Failed, Holders, Loaded, LockLink, type Sorting, Table, TimeLeft } from '../parts.tsx';
import { linkTo } from '../route.ts';
import { useLive, useNow } from '../state/live.ts';
import {
  arrange,
  isFiltered,
  type ListPage,
  type ListView,
  pageOf,
  SECTION_SIZE,
  sortedBy,
  type SortKey,
  writeView,
} from '../state/lock-list.ts';
import type { LockList, LockState } from '../state/responses.ts';
import { request, requestShared } from '../state/service.ts';

/** A search can scan every lock. Reading the states of one page is cheap. */
const SEARCH_EVERY_MS = 30_000;
const STATES_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;
/** The service's limit for one listing, and for one batch. */
const LOCKS_PER_REQUEST = 1_000;
/** The service scans only some of the locks per request, so a response can have few matches or none. */
const REQUESTS_MAX = 20;

const COLUMNS: readonly (readonly [title: string, key: SortKey])[] = [
  ['Lock', 'name'],
  ['Holder', 'holder'],
  ['#Held for', 'held'],
  ['#Time left', 'left'],
  ['#Waiting', 'waiting'],
];

export function linkToView(view: ListView): string {
  return linkTo('locks', writeView(view));
}

export function FoundLocks({ view }: { readonly view: ListView }) {
  const { prefix, owner, cursor, sort } = view;
  const list = useLive(
    JSON.stringify([prefix, owner, cursor, sort === 'held']),
    (age) => find(view, age),
    SEARCH_EVERY_MS,
    'costly',
  );
  return (
    <>
      <Loaded live={list} what="the locks">
        {(value) => <Section view={view} list={value} listedAt={list.at} />}
      </Loaded>
      {cursor !== '' && (
        <p>
          <a href={linkToView({ ...view, cursor: '', page: 1 })}>Back to the first matches</a>
        </p>
      )}
    </>
  );
}

interface SectionProps {
  readonly view: ListView;
  readonly list: LockList;
  readonly listedAt: number;
}

function Section({ view, list, listedAt }: SectionProps) {
  const all = useMemo(() => arrange(list.locks, view), [list, linkToView(view)]);
  const page = pageOf(all, view.page);
  const names = page.locks.map(({ name }) => name);
  const states = useLive(
    JSON.stringify(names),
    names.length > 0 ? () => readStates(names) : undefined,
    STATES_PACE,
  );
  const now = useNow();
  const current = new Map(states.value?.map((lock) => [lock.name, lock]));
  const isPartial = list.nextCursor !== undefined || view.cursor !== '';
  const sorting = COLUMNS.map(([, key]): Sorting => {
    const order = view.isDescending ? 'descending' : 'ascending';
    return { href: linkToView(sortedBy(view, key)), order: key === view.sort ? order : undefined };
  });
  return (
    <>
      {isPartial && <PartialNotice view={view} list={list} />}
      <Failed live={states} what="the current states of these locks" />
      {all.length === 0 ? (
        <Empty>
          {isFiltered(view) || isPartial ? 'No held lock matches' : 'No locks are held'}
          {isPartial && ' in this part of the list'}.
        </Empty>
      ) : (
        <>
          <Table
            caption={counted(all.length, 'lock')}
            columns={COLUMNS.map(([title]) => title)}
            sorting={sorting}
          >
            {page.locks.map((lock) => (
              <LockRow
                key={lock.name}
                lock={current.get(lock.name) ?? lock}
                ageMs={Math.max(0, now - (current.has(lock.name) ? states.at : listedAt))}
              />
            ))}
          </Table>
          <Pager view={view} page={page} />
          <p class="quiet">
            Found and sorted at {moment(Date.now() - (performance.now() - listedAt))}. The rows stay up to
            date, but keep their order until the next search.
          </p>
        </>
      )}
    </>
  );
}

function PartialNotice({ view, list: { locks, nextCursor } }: Omit<SectionProps, 'listedAt'>) {
  return (
    <p class="state warn">
      <span>
        This is only a part of the list: {counted(locks.length, 'match', 'matches')} in storage order. Sorting
        and the mode and waiter filters apply only to this part. Narrow the search by name or owner to sort
        all matches.
      </span>
      {nextCursor !== undefined && (
        <a href={linkToView({ ...view, cursor: nextCursor, page: 1 })}>Next part</a>
      )}
    </p>
  );
}

function Pager({ view, page: { page, pages } }: { readonly view: ListView; readonly page: ListPage }) {
  if (pages === 1) return null;
  const link = (label: string, to: number) =>
    to === page || to < 1 || to > pages ? (
      <span class="quiet">{label}</span>
    ) : (
      <a href={linkToView({ ...view, page: to })}>{label}</a>
    );
  return (
    <nav class="pager" aria-label="Pages of the list">
      {link('First', 1)}
      {link('Previous', page - 1)}
      <span>
        Page {page} of {pages}
      </span>
      {link('Next', page + 1)}
      {link('Last', pages)}
    </nav>
  );
}

/** Returns one section of the matching locks. */
async function find({ prefix, owner, cursor, sort }: ListView, maxAgeS: number): Promise<LockList> {
  const locks: LockState[] = [];
  let nextCursor = cursor || undefined;
  for (let i = 0; i < REQUESTS_MAX && locks.length < SECTION_SIZE; i++) {
    const limit = String(Math.min(LOCKS_PER_REQUEST, SECTION_SIZE - locks.length));
    const query = new URLSearchParams({ prefix, owner, limit });
    if (nextCursor !== undefined) query.set('cursor', nextCursor);
    const list = await requestShared<LockList>(`locks?${query}`, maxAgeS);
    locks.push(...(sort === 'held' ? await withHoldTimes(list.locks) : list.locks));
    nextCursor = list.nextCursor;
    if (nextCursor === undefined) break;
  }
  return { locks, nextCursor };
}

/** A listing does not say for how long its locks have been held. */
async function withHoldTimes(locks: readonly LockState[]): Promise<readonly LockState[]> {
  if (locks.length === 0) return locks;
  const states = new Map((await readStates(locks.map(({ name }) => name))).map((lock) => [lock.name, lock]));
  return locks.map((lock) => states.get(lock.name) ?? lock);
}

/** Locks that can't be read at the moment are left out. */
async function readStates(names: readonly string[]): Promise<readonly LockState[]> {
  const ops = names.map((name) => ({ op: 'get', name, waiters: true }));
  type Results = { readonly results: readonly (LockState & { status: number })[] };
  const { results } = await request<Results>('batch', 'POST', { ops });
  return results.filter(({ status }) => status === 200);
}

function LockRow({ lock, ageMs }: { readonly lock: LockState; readonly ageMs: number }) {
  const [oldest] = lock.holders;
  return (
    <tr>
      <th scope="row">
        <LockLink name={lock.name} />
        {lock.held && lock.mode !== 'exclusive' && <span class="quiet"> {lock.mode}</span>}
      </th>
      <td>
        <Holders holders={lock.holders} />
      </td>
      <td class="number">{lock.heldMs !== undefined && lock.held && duration(lock.heldMs + ageMs)}</td>
      <td class="number">{oldest && <TimeLeft expiresInMs={oldest.expiresInMs} ageMs={ageMs} />}</td>
      <td class={lock.queueLength > 0 ? 'number warn' : 'number'}>{count(lock.queueLength)}</td>
    </tr>
  );
}
