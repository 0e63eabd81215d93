/** The locks that match a search, sorted and in pages. The states of the visible locks stay up to date. */
import { useMemo } from 'preact/hooks';
import { count, counted, lasted } from '../format.ts';
import { Pager } from '../pager.tsx';
import {
  Dated,
  Empty,
  Failed,
  Holders,
  Loaded,
  LockLink,
  OutOfDate,
  Since,
  type Sorting,
  Table,
  TimeLeft,
} from '../parts.tsx';
import { linkTo } from '../route.ts';
import { elapsedMs, type Live, useLive, useNow } from '../state/live.ts';
import { arrange, isFiltered, type ListView, sortedBy, type SortKey, writeView } from '../state/lock-list.ts';
import type { LockList, LockState } from '../state/responses.ts';
import { pageOf, readSection } from '../state/sections.ts';
import { request, requestShared } from '../state/service.ts';
import { withSessionOwners } from '../state/session-owners.ts';

/** A search can scan every lock. Reading the states of one page is cheap. */
const SEARCH_EVERY_MS = 30_000;
const STATES_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;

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
      {prefix !== '' && !list.value?.locks.some(({ name }) => name === prefix) && (
        <p>
          Open the lock <LockLink name={prefix} />. A free lock is not listed, but has a page with its
          history.
        </p>
      )}
      <Loaded live={list} what="the locks">
        {(value) => <Section view={view} list={value} listing={list} />}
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
  readonly listing: Live<unknown>;
}

function Section({ view, list, listing }: SectionProps) {
  const all = useMemo(() => arrange(list.locks, view), [list, linkToView(view)]);
  const page = pageOf(all, view.page);
  const names = page.items.map(({ name }) => name);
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
      {!listing.rejection && <Failed live={states} what="the current states of these locks" />}
      {all.length === 0 ? (
        <Empty>
          {isFiltered(view) || isPartial ? 'No held lock matches' : 'No locks are held'}
          {isPartial && ' in this part of the list'}.
        </Empty>
      ) : (
        <Dated staleSince={states.rejection && (states.at || listing.at)}>
          <Table
            caption={counted(all.length, 'lock')}
            columns={COLUMNS.map(([title]) => title)}
            sorting={sorting}
          >
            {page.items.map((listed) => {
              const lock = current.get(listed.name);
              if (lock === undefined) {
                const staleSince = states.value && !states.rejection ? listing.at : undefined;
                return <LockRow key={listed.name} lock={listed} ageMs={0} staleSince={staleSince} />;
              }
              const holders = withSessionOwners(lock.holders, listed.sessionOwners);
              return <LockRow key={lock.name} lock={{ ...lock, holders }} ageMs={elapsedMs(states, now)} />;
            })}
          </Table>
          <Pager {...page} linkToPage={(to) => linkToView({ ...view, page: to })} />
          <p class="quiet">
            Found and sorted at <Since at={listing.at} />. The rows keep their order until the next search.
          </p>
        </Dated>
      )}
    </>
  );
}

function PartialNotice({ view, list: { locks, nextCursor } }: Omit<SectionProps, 'listing'>) {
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

/** Returns one section of the matching locks. */
async function find({ prefix, owner, cursor, sort }: ListView, maxAgeS: number): Promise<LockList> {
  const { items, nextCursor } = await readSection(cursor, async (parameters) => {
    const query = new URLSearchParams({ prefix, owner, sessionOwners: 'true', ...parameters });
    const list = await requestShared<LockList>(`locks?${query}`, maxAgeS);
    return {
      items: sort === 'held' ? await withHoldTimes(list.locks) : list.locks,
      nextCursor: list.nextCursor,
    };
  });
  const locks = items.map((lock) => ({
    ...lock,
    holders: withSessionOwners(lock.holders, lock.sessionOwners),
  }));
  return { locks, nextCursor };
}

/** A listing does not say for how long its locks have been held. */
async function withHoldTimes(locks: readonly LockState[]): Promise<readonly LockState[]> {
  if (locks.length === 0) return locks;
  const states = new Map((await readStates(locks.map(({ name }) => name))).map((lock) => [lock.name, lock]));
  return locks.map((lock) => ({ ...lock, ...states.get(lock.name) }));
}

/** Locks that can't be read at the moment are left out. */
async function readStates(names: readonly string[]): Promise<readonly LockState[]> {
  const ops = names.map((name) => ({ op: 'get', name, waiters: true }));
  type Results = { readonly results: readonly (LockState & { status: number })[] };
  const { results } = await request<Results>('batch', 'POST', { ops });
  return results.filter(({ status }) => status === 200);
}

interface LockRowProps {
  readonly lock: LockState;
  readonly ageMs: number;
  /** Set if this lock can't be read at the moment, although others can. */
  readonly staleSince?: number | undefined;
}

function LockRow({ lock, ageMs, staleSince }: LockRowProps) {
  const [oldest] = lock.holders;
  return (
    <tr>
      <th scope="row">
        <LockLink name={lock.name} />
        {lock.held && lock.mode !== 'exclusive' && <span class="quiet"> {lock.mode}</span>}
        {staleSince !== undefined && (
          <>
            {' '}
            <OutOfDate at={staleSince} />
          </>
        )}
      </th>
      <td>
        <Holders holders={lock.holders} />
      </td>
      <td class="number">
        {lock.heldMs !== undefined && lock.held && lasted(lock.heldMs + ageMs, lock.heldAtLeast)}
      </td>
      <td class="number">{oldest && <TimeLeft expiresInMs={oldest.expiresInMs} ageMs={ageMs} />}</td>
      <td class={lock.queueLength > 0 ? 'number warn' : 'number'}>{count(lock.queueLength)}</td>
    </tr>
  );
}
