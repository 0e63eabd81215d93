/** Finds locks by prefix and owner, and keeps those that are shown up to date. */
import { useEffect, useState } from 'preact/hooks';
import type { BusyLock, LockList, LockState, Top } from '../state/responses.ts';
import { useLive, useNow } from '../state/live.ts';
import { Holders, Rejected, Table, TimeLeft } from '../parts.tsx';
import { linkToLock, linkToLocks } from '../route.ts';
import { ask, look } from '../state/service.ts';
import { count, counted, duration } from '../format.ts';

/** A search looks at every lock, and so does the list of those held longest. The states of found locks cost little. */
const SEARCH_EVERY_MS = 30_000;
const STATES_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;
const TOP_EVERY_MS = { contention: 10_000, held: 60_000 } as const;
const SHOWN_MAX = 50;
/** A page may end with fewer locks than were asked for: the service looks at a part of them at once. */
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
      // Typing leaves no trail of pages to go back through.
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
          Without the locks of {counted(missing, 'process', 'processes')} that did not answer.
        </p>
      )}
      {contended.value && (
        <BusyTable
          caption="Most contended in the last minutes"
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
  return useLive(`top ${by}`, (age) => look<Top>(`top?by=${by}&limit=10`, age), TOP_EVERY_MS[by], 'costly');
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
    const where = list.value.nextCursor === undefined ? '' : ' among the first: search for a prefix, too';
    return <p class="quiet">No lock is held that fits{where}.</p>;
  }
  const more = list.value.nextCursor === undefined ? '' : ', there are more: search for a longer prefix';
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

/** The first locks that fit. */
async function find({ prefix, owner }: Wanted, maxAgeS: number): Promise<LockList> {
  const locks: LockState[] = [];
  let nextCursor: string | undefined;
  for (let page = 0; page < PAGES_MAX && locks.length < SHOWN_MAX; page++) {
    const query = new URLSearchParams({ prefix, owner, limit: String(SHOWN_MAX - locks.length) });
    if (nextCursor !== undefined) query.set('cursor', nextCursor);
    const list = await look<LockList>(`locks?${query}`, maxAgeS);
    locks.push(...list.locks);
    nextCursor = list.nextCursor;
    if (nextCursor === undefined) break;
  }
  return { locks, nextCursor };
}

/** The states of the locks, in the order of their names. Those that can't be read now are left out. */
async function readStates(names: readonly string[]): Promise<readonly LockState[]> {
  const ops = names.map((name) => ({ op: 'get', name, waiters: true }));
  const { results } = await ask<{ results: readonly (LockState & { status: number })[] }>('batch', 'POST', {
    ops,
  });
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
