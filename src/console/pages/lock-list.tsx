/** The locks that match a search, sorted and in pages. The states of the visible locks stay up to date. */
import { useMemo } from 'preact/hooks';
import { count, counted, lasted } from '../format.ts';
import { Pager } from '../pager.tsx';
import {
  Dated,
  Empty,
  Failed,
  Holders,
  Incomplete,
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
import {
  arrange,
  isFiltered,
  type ListedLock,
  type ListView,
  sortedBy,
  type SortKey,
  writeView,
} from '../state/lock-list.ts';
import type { LockHolder, LockList, LockState, Waits } from '../../protocol/responses.ts';
import { pageOf, readSection } from '../state/sections.ts';
import { request, requestShared } from '../state/service.ts';
import { useSessionOwner, withSessionOwners } from '../state/session-owners.ts';

/** A search can scan every lock. Reading the states of one page is cheap. */
const SEARCH_EVERY_MS = 30_000;
const STATES_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;

const WAITS_EVERY_MS = 3_000;
const WAITED_LOCKS_MAX = 1_000;

interface Found extends Partial<Pick<Waits, 'truncated' | 'missing'>> {
  readonly locks: readonly ListedLock[];
  readonly nextCursor?: string | undefined;
}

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
  const { prefix, owner, cursor, hasWaiters } = view;
  const list = useLive(
    JSON.stringify([prefix, owner, cursor, hasWaiters]),
    (age) => (hasWaiters ? findWaited : find)(view, age),
    hasWaiters ? WAITS_EVERY_MS : SEARCH_EVERY_MS,
    hasWaiters ? 'cheap' : 'costly',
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
  readonly list: Found;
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
  const { missing = [] } = list;
  const current = new Map(states.value?.map((lock) => [lock.name, lock]));
  const isPartial = list.nextCursor !== undefined || view.cursor !== '';
  const sorting = COLUMNS.map(([, key]): Sorting => {
    const order = view.isDescending ? 'descending' : 'ascending';
    return { href: linkToView(sortedBy(view, key)), order: key === view.sort ? order : undefined };
  });
  return (
    <>
      {isPartial && <PartialNotice view={view} list={list} />}
      {list.truncated && (
        <p class="state warn">More locks have waiters than are listed. Narrow the search by name.</p>
      )}
      <Incomplete missing={missing} what="The list of locks with waiters" />
      {!listing.rejection && <Failed live={states} what="the current states of these locks" />}
      {all.length === 0 ? (
        missing.length === 0 && (
          <Empty>
            {isFiltered(view) || isPartial ? 'No held lock matches' : 'No locks are held'}
            {(isPartial || list.truncated) && ' in this part of the list'}.
          </Empty>
        )
      ) : (
        <Dated staleSince={states.rejection && (states.at || listing.at)}>
          <Table
            caption={counted(all.length, 'lock')}
            columns={COLUMNS.map(([title]) => title)}
            sorting={sorting}
          >
            {page.items.map((listed) => {
              const lock = current.get(listed.name);
              const isStale = lock === undefined && states.value && !states.rejection;
              return (
                <LockRow
                  key={listed.name}
                  lock={lock ?? listed}
                  known={listed.holders}
                  ageMs={lock ? elapsedMs(states, now) : 0}
                  staleSince={isStale ? listing.at : undefined}
                />
              );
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
        and the mode filter apply only to this part. Narrow the search by name or owner to sort all matches.
      </span>
      {nextCursor !== undefined && (
        <a href={linkToView({ ...view, cursor: nextCursor, page: 1 })}>Next part</a>
      )}
    </p>
  );
}

/** Returns one section of the matching locks. */
async function find({ prefix, owner, cursor }: ListView, maxAgeS: number): Promise<Found> {
  const { items, nextCursor } = await readSection(cursor, async (parameters) => {
    const query = new URLSearchParams({ prefix, owner, sessionOwners: 'true', ...parameters });
    const list = await requestShared<LockList>(`locks?${query}`, maxAgeS);
    return { items: list.locks, nextCursor: list.nextCursor };
  });
  return { locks: items.map((lock) => ({ ...lock, holders: withSessionOwners(lock) })), nextCursor };
}

/** Standbys count here, because the column of waiters counts them too. */
async function findWaited({ prefix, owner }: ListView, maxAgeS: number): Promise<Found> {
  const query = new URLSearchParams({ prefix, standbys: 'true', limit: String(WAITED_LOCKS_MAX) });
  const waits = await requestShared<Waits>(`waits?${query}`, maxAgeS);
  const locks = waits.locks
    .filter(({ holders }) => owner === '' || holders.some((holder) => holder.owner === owner))
    .map((lock): ListedLock => {
      const oldest = lock.holders.at(0);
      const { mode } = oldest ?? lock.waiters[0];
      return {
        ...lock,
        held: oldest !== undefined,
        mode,
        heldMs: oldest?.heldMs,
        heldAtLeast: oldest?.heldAtLeast,
      };
    });
  return { ...waits, locks };
}

/** Locks that can't be read at the moment are left out. */
async function readStates(names: readonly string[]): Promise<readonly LockState[]> {
  const ops = names.map((name) => ({ op: 'get', name, waiters: true }));
  type Results = { readonly results: readonly (LockState & { status: number })[] };
  const { results } = await request<Results>('batch', 'POST', { ops });
  return results.filter(({ status }) => status === 200);
}

interface LockRowProps {
  readonly lock: ListedLock;
  /** The holders that the search found, with the owners of their sessions. */
  readonly known: readonly LockHolder[];
  readonly ageMs: number;
  /** Set if this lock can't be read at the moment, although others can. */
  readonly staleSince?: number | undefined;
}

function LockRow({ lock, known, ageMs, staleSince }: LockRowProps) {
  const holders = useSessionOwner(lock.name, lock.holders, known);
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
        <Holders holders={holders} />
      </td>
      <td class="number">
        {lock.heldMs !== undefined && lock.held && lasted(lock.heldMs, lock.heldAtLeast)}
      </td>
      <td class="number">{oldest && <TimeLeft expiresInMs={oldest.expiresInMs} ageMs={ageMs} />}</td>
      <td class={lock.queueLength > 0 ? 'number warn' : 'number'}>{count(lock.queueLength)}</td>
    </tr>
  );
}
