/** Small components that several pages use. */
import { type ComponentChildren, createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { type Live, useNow } from './state/live.ts';
import type { LockHolder } from '../protocol/responses.ts';
import { counted, duration, moment } from './format.ts';
import { linkToLock } from './route.ts';

interface LoadedProps<T> {
  readonly live: Live<T>;
  /** Completes "Loading …" and "Could not load …". */
  readonly what: string;
  /** The data is out of date on purpose. */
  readonly isPaused?: boolean;
  readonly children: (value: T) => ComponentChildren;
}

/** Around data that is out of date: when it arrived, as `performance.now()`. */
const StaleSince = createContext<number | undefined>(undefined);

/** Shows data from the service, or says that it is loading, has failed to load, or is out of date. */
export function Loaded<T>({ live, what, isPaused, children }: LoadedProps<T>) {
  const { value, rejection } = live;
  return (
    <>
      {value === undefined && rejection === undefined && (
        <p role="status" class="placeholder loading">
          Loading {what}…
        </p>
      )}
      <Failed live={live} what={what} />
      {value !== undefined && (
        <Dated staleSince={rejection || isPaused ? live.at : undefined}>{children(value)}</Dated>
      )}
    </>
  );
}

interface DatedProps {
  /** Undefined while the data is current. */
  readonly staleSince: number | undefined;
  readonly children: ComponentChildren;
}

/** Greys out data that is out of date, and has each of its tables show the age. */
export function Dated({ staleSince, children }: DatedProps) {
  const outer = useContext(StaleSince);
  return (
    <StaleSince.Provider value={staleSince ?? outer}>
      <div class={staleSince === undefined ? undefined : 'stale'}>{children}</div>
    </StaleSince.Provider>
  );
}

/** `06:12:40 (35 s ago)`, for a time from `performance.now()`. */
export function Since({ at }: { readonly at: number }) {
  const ageMs = useNow() - at;
  // Within an alert, a screen reader would otherwise announce every second.
  return (
    <span aria-live="off">
      {moment(Date.now() - ageMs)} <span class="unbroken">({duration(ageMs)} ago)</span>
    </span>
  );
}

export function OutOfDate({ at }: { readonly at: number }) {
  return <span class="age">out of date: {duration(useNow() - at)} old</span>;
}

/** Explains why data is missing or out of date. Renders nothing while it is current. */
export function Failed({ live, what }: Pick<LoadedProps<unknown>, 'live' | 'what'>) {
  const { value, at, rejection, reload } = live;
  if (rejection === undefined) return null;
  return (
    <div role="alert" class="state bad">
      <span>
        Could not {value === undefined ? 'load' : 'update'} {what}. {rejection.message}
        {value !== undefined && (
          <>
            {' '}
            Showing data from <Since at={at} />.
          </>
        )}
      </span>
      <button type="button" onClick={reload}>
        Try again
      </button>
    </div>
  );
}

export function Empty({ children }: { readonly children: ComponentChildren }) {
  return <p class="placeholder">{children}</p>;
}

/** The sorting of one column. */
export interface Sorting {
  readonly href: string;
  /** Undefined unless the table is sorted by this column. */
  readonly order: 'ascending' | 'descending' | undefined;
}

interface TableProps {
  readonly caption: string;
  /** A leading `#` marks a numeric column. */
  readonly columns: readonly string[];
  /** One entry per column, if the table is sortable. */
  readonly sorting?: readonly Sorting[];
  readonly children: ComponentChildren;
}

/** On a phone, a table with more columns shows each row as a card. */
const PHONE_COLUMNS_MAX = 2;

export function Table({ caption, columns, sorting, children }: TableProps) {
  const titles = columns.map((column) => column.replace('#', ''));
  const staleSince = useContext(StaleSince);
  // main.css labels the cells of a card with these.
  const labels = Object.fromEntries(titles.map((title, i) => [`--label-${i + 1}`, JSON.stringify(title)]));
  return (
    // A table that is too wide scrolls, and the keyboard can scroll it, too.
    <div class="wide" role="region" aria-label={caption} tabIndex={0}>
      <table class={columns.length > PHONE_COLUMNS_MAX ? 'cards' : undefined} style={labels}>
        <caption>
          {caption}
          {staleSince !== undefined && (
            <>
              {' '}
              <OutOfDate at={staleSince} />
            </>
          )}
        </caption>
        <thead class={sorting && 'sortable'}>
          <tr>
            {titles.map((title, i) => (
              <th
                key={title}
                scope="col"
                class={columns[i].startsWith('#') ? 'number' : undefined}
                aria-sort={sorting?.[i].order}
              >
                {sorting ? <a href={sorting[i].href}>{title}</a> : title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

/** A word with more characters may not fit on a phone, so it can break anywhere. */
const WORD_LENGTH_MAX = 24;

/** Spaces at either end or beside another, and the characters that look like a space or like nothing. */
const HIDDEN_SPACE = /(^ | $|(?<= ) | (?= )|[^\S ]|[\u200b\u2060])/u;

/** A client's text, such as a lock name. Spaces that a reader would miss are marked. */
export function Name({ text, isOneLine }: { readonly text: string; readonly isOneLine?: boolean }) {
  const visible = (part: string) => (isOneLine ? part : <Words text={part} />);
  return (
    <bdi>
      {text
        .split(HIDDEN_SPACE)
        .map((part, i) => (i % 2 === 0 ? visible(part) : <span class="space">{part}</span>))}
    </bdi>
  );
}

/** Wraps after separators, and not within ordinary words. */
function Words({ text }: { readonly text: string }) {
  return (
    <>
      {text.split(/(?<=[-/:._,@ ])/u).map((word, i) => (
        <>
          {i > 0 && <wbr />}
          {word.length > WORD_LENGTH_MAX ? <span class="anywhere">{word}</span> : word}
        </>
      ))}
    </>
  );
}

export function LockLink({ name }: { readonly name: string }) {
  return (
    <a href={linkToLock(name)}>
      <Name text={name} />
    </a>
  );
}

type Named = Pick<LockHolder, 'owner' | 'ownerUnknown'>;

/** The owner of the oldest claim, and the number of other holders. */
export function Holders({ holders }: { readonly holders: readonly Named[] }) {
  if (holders.length === 0) return <span class="quiet">nobody</span>;
  return (
    <>
      <Owner {...holders[0]} />
      {holders.length > 1 && <span class="quiet"> and {counted(holders.length - 1, 'other')}</span>}
    </>
  );
}

export function Owner({ owner, ownerUnknown }: Named) {
  if (owner !== '') return <Name text={owner} />;
  return <span class="quiet">{ownerUnknown ? 'owner unknown' : 'no owner given'}</span>;
}

/** Follows an owner. The service tells only admins. */
export function Principal({ name }: { readonly name: string | undefined }) {
  if (name === undefined) return null;
  return (
    <span class="quiet">
      {' '}
      (principal <Name text={name} />)
    </span>
  );
}

const LACKING: Readonly<Record<string, string>> = {
  slots: 'some slots are changing owners or have not been searched yet',
  claims: 'not all claims could be searched for deadlocks',
  waiters: 'some waiters are reconnecting',
  sessions: 'the owners of some sessions could not be read',
};

/** Returns undefined for the id of a process. */
function explain(missing: string): string | undefined {
  return missing.startsWith('shard:') ? `${missing.replace(':', ' ')} is down` : LACKING[missing];
}

/** Explains the field `missing` of a report, unless it is empty. `what` begins the sentence. */
export function Incomplete({
  missing,
  what,
}: {
  readonly missing: readonly string[];
  readonly what: string;
}) {
  if (missing.length === 0) return null;
  const silent = missing.filter((one) => explain(one) === undefined).length;
  const reasons = missing.flatMap((one) => explain(one) ?? []);
  if (silent > 0) reasons.unshift(`${counted(silent, 'process', 'processes')} did not respond`);
  return (
    <p class="state warn">
      {what} is incomplete: {reasons.join(', and ')}.
    </p>
  );
}

/** What is left of `expiresInMs` after `ageMs`. */
export function TimeLeft({ expiresInMs, ageMs }: { readonly expiresInMs: number; readonly ageMs: number }) {
  const left = expiresInMs - ageMs;
  return left <= 0 ? <span class="warn">any moment</span> : <>{duration(left)}</>;
}

/** The state of a shard or a link. */
export function State({ state }: { readonly state: string }) {
  return <span class={state === 'up' ? 'good' : 'bad'}>{state}</span>;
}
