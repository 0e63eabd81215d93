/** Small components that several pages use. */
import type { ComponentChildren } from 'preact';
import type { Holder } from './state/responses.ts';
import type { Rejection } from './state/service.ts';
import { counted, duration } from './format.ts';

/** Shows the error that explains why the page's data is stale or missing. */
export function Rejected({ rejection }: { readonly rejection: Rejection | undefined }) {
  return rejection === undefined ? null : (
    <p role="alert" class="bad">
      {rejection.message}
    </p>
  );
}

interface TableProps {
  readonly caption: string;
  /** A leading `#` marks a numeric column. */
  readonly columns: readonly string[];
  readonly children: ComponentChildren;
}

export function Table({ caption, columns, children }: TableProps) {
  return (
    // A table can be wider than a phone's screen. It then scrolls, and the keyboard can scroll it, too.
    <div class="wide" role="region" aria-label={caption} tabIndex={0}>
      <table>
        <caption>{caption}</caption>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column} scope="col" class={column.startsWith('#') ? 'number' : undefined}>
                {column.replace('#', '')}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

/** The owner of the oldest claim, and the number of other holders. */
export function Holders({ holders }: { readonly holders: readonly Holder[] }) {
  if (holders.length === 0) return <span class="quiet">nobody</span>;
  return (
    <>
      <Owner owner={holders[0].owner} />
      {holders.length > 1 && <span class="quiet"> and {counted(holders.length - 1, 'other')}</span>}
    </>
  );
}

export function Owner({ owner }: { readonly owner: string }) {
  return owner === '' ? <span class="quiet">no owner given</span> : <bdi>{owner}</bdi>;
}

/** What is left of `expiresInMs` after `ageMs`. */
export function TimeLeft({ expiresInMs, ageMs }: { readonly expiresInMs: number; readonly ageMs: number }) {
  const left = expiresInMs - ageMs;
  return left <= 0 ? <span class="warn">any moment</span> : <>{duration(left)}</>;
}
