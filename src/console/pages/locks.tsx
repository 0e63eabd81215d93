/** The search for locks, the waits, the busiest locks, and the list of matches. */
import { Fragment } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { BusyLock, Top } from '../../protocol/responses.ts';
import { useLive } from '../state/live.ts';
import { isFiltered, type ListView, MODES, readView } from '../state/lock-list.ts';
import { Empty, Holders, Incomplete, Loaded, LockLink, Since, Table } from '../parts.tsx';
import { requestShared } from '../state/service.ts';
import { useSessionOwner } from '../state/session-owners.ts';
import { useTyping } from '../state/typing.ts';
import { count, lasted } from '../format.ts';
import { Blocked } from './blocked.tsx';
import { FoundLocks, linkToView } from './lock-list.tsx';

/** The ranking of the longest held locks scans every lock. */
const RANKINGS = {
  contention: { caption: 'Most contended in the last few minutes', column: '#Had to wait', everyMs: 10_000 },
  held: { caption: 'Longest held', column: '#Held for', everyMs: 60_000 },
} as const;
const RANKED_MAX = 10;

export function LocksPage({
  query,
  isAdmin,
}: {
  readonly query: URLSearchParams;
  readonly isAdmin: boolean;
}) {
  const view = readView(query);
  const [searches, setSearches] = useState(0);
  return (
    <>
      <h1>Locks</h1>
      <Search view={view} takesFocus={query.has('search')} onAgain={() => setSearches(searches + 1)} />
      {!isFiltered(view) && <Blocked mayCancel={isAdmin} />}
      <Fragment key={searches}>
        {!isFiltered(view) && (
          <div class="pair">
            <Ranking by="contention" />
            <Ranking by="held" />
          </div>
        )}
        <FoundLocks view={view} />
      </Fragment>
    </>
  );
}

interface SearchProps {
  readonly view: ListView;
  readonly takesFocus: boolean;
  readonly onAgain: () => void;
}

function Search({ view, takesFocus, onAgain }: SearchProps) {
  const { prefix, owner } = view;
  const typing = useTyping({ prefix, owner }, (text) =>
    linkToView({ ...view, ...text, page: 1, cursor: '' }),
  );
  useEffect(() => {
    // The timer runs after the new page has taken the focus.
    if (takesFocus) setTimeout(() => document.getElementById('prefix')?.focus());
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    onAgain();
  };
  const filter = (change: Partial<ListView>): void => {
    location.hash = linkToView({ ...view, ...change, page: 1 });
  };
  const field = (name: 'prefix' | 'owner', label: string) => (
    <label class="grows">
      {label}
      <input
        id={name}
        type="search"
        autocomplete="off"
        spellcheck={false}
        value={typing.text[name]}
        onInput={(event) => typing.setText({ ...typing.text, [name]: event.currentTarget.value })}
      />
    </label>
  );
  return (
    <form class="search" role="search" onSubmit={submit}>
      {field('prefix', 'Name begins with')}
      {field('owner', 'Owner is')}
      <label>
        Mode
        <select value={view.mode} onChange={(event) => filter({ mode: event.currentTarget.value })}>
          <option value="">any</option>
          {MODES.map((mode) => (
            <option key={mode}>{mode}</option>
          ))}
        </select>
      </label>
      <label class="check">
        <input
          type="checkbox"
          checked={view.hasWaiters}
          onChange={(event) => filter({ hasWaiters: event.currentTarget.checked, cursor: '' })}
        />
        With waiters
      </label>
      <button type="submit">Search again</button>
    </form>
  );
}

function Ranking({ by }: { readonly by: keyof typeof RANKINGS }) {
  const { caption, column, everyMs } = RANKINGS[by];
  const top = useLive(
    by,
    (age) => requestShared<Top>(`top?by=${by}&limit=${RANKED_MAX}`, age),
    everyMs,
    'costly',
  );
  const what = by === 'contention' ? 'the most contended locks' : 'the longest held locks';
  const show = ({ waited, heldMs, heldAtLeast }: BusyLock): string =>
    by === 'contention' ? count(waited) : lasted(heldMs, heldAtLeast);
  return (
    <div>
      <Loaded live={top} what={what}>
        {({ locks, missing }) => (
          <>
            {locks.length === 0 ? (
              missing.length === 0 && <Empty>{caption}: none.</Empty>
            ) : (
              <Table caption={caption} columns={['Lock', column, '#Waiting', 'Holder']}>
                {locks.map((lock) => (
                  <tr key={lock.name}>
                    <th scope="row">
                      <LockLink name={lock.name} />
                    </th>
                    <td class="number">{show(lock)}</td>
                    <td class="number">{count(lock.queueLength)}</td>
                    <td>
                      <RankedHolders lock={lock} />
                    </td>
                  </tr>
                ))}
              </Table>
            )}
            <Incomplete missing={missing} what={`The list of ${what}`} />
            {!top.rejection && (
              <p class="quiet">
                As of <Since at={top.at} />.
              </p>
            )}
          </>
        )}
      </Loaded>
    </div>
  );
}

function RankedHolders({ lock }: { readonly lock: BusyLock }) {
  return <Holders holders={useSessionOwner(lock.name, lock.holders)} />;
}
