/** Finds locks by prefix and owner, and keeps the listed locks up to date. */
import { useEffect, useState } from 'preact/hooks';
import type { BusyLock, LockList, LockState, Top } from '../state/responses.ts';
import { useLive, useNow } from '../state/live.ts';
import { Holders, Rejected, Table, TimeLeft } from '../parts.tsx';
import { linkToLock, linkToLocks } from '../route.ts';
import { request, requestShared } from '../state/service.ts';
import { count, counted, duration } from '../format.ts';

/**
 * A search scans every lock, and so does the list of the longest held. Reading the states of the results is
 * cheap.
 */
const SEARCH_EVERY_MS = 30_000;
const STATES_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;
const TOP_EVERY_MS = { contention: 10_000, held: 60_000 } as const;
const SHOWN_MAX = 50;
/**
 * A page may have fewer locks than requested, because the service scans only a part of the locks per request.
 */
const PAGES_MAX = 20;
const TYPING_MS = 250;

export function LocksPage({ query }: { readonly query: URLSearchParams }) {
  const prefix = query.get('prefix') ?? '';
  const owner = query.get('owner') ?? '';
  const [searches, setSearches] = useState(0);
  return (
    <>
      <h1>Locks</h1>
      <Search prefix={prefix} owner={owner} onAgain={() => setSearches(searches + 1)} />
      {prefix === '' && owner === '' && <Busiest />}
      <Found key={searches} prefix={prefix} owner={owner} />
    </>
  );
}

interface FormProps {
  readonly prefix: string;
  readonly owner: string;
  readonly onAgain: () => void;
}

function Search({ prefix, owner, onAgain }: FormProps) {
  const [typed, setTyped] = useState({ prefix, owner });
  useEffect(() => {
    const timer = setTimeout(() => {
      // `replace` keeps typing out of the browser's history.
      if (typed.prefix !== prefix || typed.owner !== owner) location.replace(linkToLocks(typed));
    }, TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const submit = (event: Event): void => {
    event.preventDefault();
    onAgain();
  };
  const field = (name: 'prefix' | 'owner', label: string) => (
    <label>
      {label}
      <input
        id={name}
        type="search"
        autocomplete="off"
        spellcheck={false}
        value={typed[name]}
        onInput={(event) => setTyped({ ...typed, [name]: event.currentTarget.value })}
      />
    </label>
  );
  return (
    <form class="search" role="search" onSubmit={submit}>
      {field('prefix', 'Name begins with')}
      {field('owner', 'Owner is')}
      <button type="submit">Search again</button>
    </form>
  );
}

function Busiest() {
  const contended = useTop('contention');
  const held = useTop('held');
  const heldAge = Math.max(0, useNow() - held.at);
  const missing = contended.value?.missing.length ?? 0;
  return (
    <div class="pair">
      <Rejected rejection={contended.rejection ?? held.rejection} />
      {missing > 0 && (
        <p class="warn">
          Excludes the locks of {counted(missing, 'process', 'processes')} that did not respond.
        </p>
      )}
      {contended.value && (
        <BusyTable
          caption="Most contended in the last few minutes"
          column="#Had to wait"
          locks={contended.value.locks}
          show={({ waited }) => count(waited)}
        />
      )}
      {held.value && (
        <BusyTable
          caption="Longest held"
          column="#Held for"
          locks={held.value.locks}
          show={({ heldMs }) => duration(heldMs + heldAge)}
        />
      )}
    </div>
  );
}

function useTop(by: keyof typeof TOP_EVERY_MS) {
  return useLive(
    `top ${by}`,
    (age) => requestShared<Top>(`top?by=${by}&limit=10`, age),
    TOP_EVERY_MS[by],
    'costly',
  );
}

interface BusyTableProps {
  readonly caption: string;
  readonly column: string;
  readonly locks: readonly BusyLock[];
  readonly show: (lock: BusyLock) => string;
}

function BusyTable({ caption, column, locks, show }: BusyTableProps) {
  if (locks.length === 0) return <p class="quiet">{caption}: none.</p>;
  return (
    <Table caption={caption} columns={['Lock', column, '#Waiting', 'Holder']}>
      {locks.map((lock) => (
        <tr key={lock.name}>
          <th scope="row">
            <LockLink name={lock.name} />
          </th>
          <td class="number">{show(lock)}</td>
          <td class="number">{count(lock.queueLength)}</td>
          <td>
            <Holders holders={lock.holders} />
          </td>
        </tr>
      ))}
    </Table>
  );
}

interface Wanted {
  readonly prefix: string;
  readonly owner: string;
}

function Found(wanted: Wanted) {
  const list = useLive(JSON.stringify(wanted), (age) => find(wanted, age), SEARCH_EVERY_MS, 'costly');
  const found = list.value?.locks ?? [];
  const names = found.map(({ name }) => name);
  const states = useLive(
    JSON.stringify(names),
    names.length > 0 ? () => readStates(names) : undefined,
    STATES_PACE,
  );
  const now = useNow();
  if (list.value === undefined) return <Rejected rejection={list.rejection} />;
  const shown = (states.value ?? found).filter(({ held, queueLength }) => held || queueLength > 0);
  const ageMs = now - (states.value === undefined ? list.at : states.at);
  if (shown.length === 0) {
    const where =
      list.value.nextCursor === undefined
        ? ''
        : ' among those searched so far; add a prefix to narrow the search';
    return <p class="quiet">No held lock matches{where}.</p>;
  }
  const more = list.value.nextCursor === undefined ? '' : ' shown; use a longer prefix to see others';
  return (
    <>
      <Rejected rejection={list.rejection ?? states.rejection} />
      <Table caption={`${counted(shown.length, 'lock')}${more}`} columns={COLUMNS}>
        {shown.map((lock) => (
          <LockRow key={lock.name} lock={lock} ageMs={Math.max(0, ageMs)} />
        ))}
      </Table>
    </>
  );
}

const COLUMNS = ['Lock', 'Holder', '#Held for', '#Time left', '#Waiting'];

/** Returns the first matching locks. */
async function find({ prefix, owner }: Wanted, maxAgeS: number): Promise<LockList> {
  const locks: LockState[] = [];
  let nextCursor: string | undefined;
  for (let page = 0; page < PAGES_MAX && locks.length < SHOWN_MAX; page++) {
    const query = new URLSearchParams({ prefix, owner, limit: String(SHOWN_MAX - locks.length) });
    if (nextCursor !== undefined) query.set('cursor', nextCursor);
    const list = await requestShared<LockList>(`locks?${query}`, maxAgeS);
    locks.push(...list.locks);
    nextCursor = list.nextCursor;
    if (nextCursor === undefined) break;
  }
  return { locks, nextCursor };
}

/** Returns the states in the order of `names`. Locks that can't be read at the moment are left out. */
async function readStates(names: readonly string[]): Promise<readonly LockState[]> {
  const ops = names.map((name) => ({ op: 'get', name, waiters: true }));
  const { results } = await request<{ results: readonly (LockState & { status: number })[] }>(
    'batch',
    'POST',
    {
      ops,
    },
  );
  return results.filter(({ status }) => status === 200);
}

function LockRow({ lock, ageMs }: { readonly lock: LockState; readonly ageMs: number }) {
  const [oldest] = lock.holders;
  return (
    <tr>
      <th scope="row">
        <LockLink name={lock.name} />
        {lock.mode !== 'exclusive' && <span class="quiet"> {lock.mode}</span>}
      </th>
      <td>
        <Holders holders={lock.holders} />
      </td>
      <td class="number">{lock.heldMs === undefined ? '' : duration(lock.heldMs + ageMs)}</td>
      <td class="number">{oldest && <TimeLeft expiresInMs={oldest.expiresInMs} ageMs={ageMs} />}</td>
      <td class={lock.queueLength > 0 ? 'number warn' : 'number'}>{count(lock.queueLength)}</td>
    </tr>
  );
}

export function LockLink({ name }: { readonly name: string }) {
  return (
    <a href={linkToLock(name)}>
      <bdi>{name}</bdi>
    </a>
  );
}
