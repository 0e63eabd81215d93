/** A heat map of the last hour: a row for each group of locks, a column for each minute. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { TopHistory } from '../../protocol/responses.ts';
import { type Group, groupsOf, legendOf, levelOf } from '../state/heat.ts';
import { useLive } from '../state/live.ts';
import { Empty, Incomplete, Loaded, LockLink, Name, Table } from '../parts.tsx';
import { linkTo } from '../route.ts';
import { requestShared } from '../state/service.ts';
import { count } from '../format.ts';

const EVERY_MS = 30_000;
const ROWS_MAX = 30;
const TIME_MARKS = [0, 0.25, 0.5, 0.75, 1];
const KINDS = { contention: 'had to wait', rate: 'got the lock' } as const;
type Kind = keyof typeof KINDS;

/** The cell whose locks are shown. */
interface Cell {
  readonly prefix: string;
  readonly minute: number;
}

export function ContentionPage({ query }: { readonly query: URLSearchParams }) {
  const by: Kind = query.get('by') === 'rate' ? 'rate' : 'contention';
  const history = useLive(
    by,
    (age) => requestShared<TopHistory>(`top/history?by=${by}&limit=50`, age),
    EVERY_MS,
  );
  const [cell, setCell] = useState<Cell>();
  return (
    <>
      <h1>Contention</h1>
      <fieldset>
        <legend>Clients per minute that</legend>
        {Object.entries(KINDS).map(([kind, label]) => (
          <label key={kind}>
            <input
              type="radio"
              name="by"
              checked={kind === by}
              onChange={() => location.assign(linkTo('contention', { by: kind }))}
            />{' '}
            {label}
          </label>
        ))}
      </fieldset>
      <Loaded live={history} what="the heat map">
        {(value) => (
          <>
            <HeatMap history={value} cell={cell} onCell={setCell} by={by} />
            <Incomplete missing={value.missing} what="The heat map" />
          </>
        )}
      </Loaded>
    </>
  );
}

interface HeatMapProps {
  readonly history: TopHistory;
  readonly by: Kind;
  readonly cell: Cell | undefined;
  readonly onCell: (cell: Cell) => void;
}

function HeatMap({ history, by, cell, onCell }: HeatMapProps) {
  const groups = groupsOf(history.locks).slice(0, ROWS_MAX);
  const timeOf = (minute: number): string =>
    new Date(history.from + minute * history.stepMs).toLocaleTimeString('en-GB', { timeStyle: 'short' });
  const known = (history.completeFrom - history.from) / history.stepMs;
  const lost = known > 0 && (
    <p class="quiet">
      Counts from before {timeOf(known)} may be missing, because a process has started or slots have moved.
    </p>
  );
  if (groups.length === 0) {
    const text = lost
      ? `There is no record that anybody ${KINDS[by]}.`
      : `Nobody ${KINDS[by]} in the last hour.`;
    return history.missing.length > 0 ? null : (
      <>
        <Empty>{text}</Empty>
        {lost}
      </>
    );
  }
  const minutes = groups[0].counts.length;
  const chosen = cell ?? { prefix: groups[0].prefix, minute: minutes - 1 };
  const row = Math.max(
    0,
    groups.findIndex(({ prefix }) => prefix === chosen.prefix),
  );
  const move = (event: KeyboardEvent): void => {
    const [down, right] = STEPS[event.key] ?? [0, 0];
    if (down === 0 && right === 0) return;
    event.preventDefault();
    const next = {
      prefix: groups[within(row + down, groups.length)].prefix,
      minute: within(chosen.minute + right, minutes),
    };
    onCell(next);
    document.getElementById(idOf(groups, next))?.focus();
  };
  const max = Math.max(...groups.flatMap(({ counts }) => counts));
  return (
    <>
      <NewestInView>
        <div class="heat" role="grid" aria-label="Busy locks by minute" onKeyDown={move}>
          {groups.map((group) => (
            <HeatRow key={group.prefix} {...{ groups, group, max, known, chosen, timeOf, onCell }} />
          ))}
        </div>
        <p class="quiet times">
          {TIME_MARKS.map((share) => (
            <span key={share}>{timeOf(Math.round(share * (minutes - 1)))}</span>
          ))}
        </p>
      </NewestInView>
      <Legend max={max} what={KINDS[by]} />
      {lost}
      <CellLocks group={groups[row]} minute={chosen.minute} time={timeOf(chosen.minute)} what={KINDS[by]} />
    </>
  );
}

function Legend({ max, what }: { readonly max: number; readonly what: string }) {
  return (
    <div class="legend" role="group" aria-label="Legend">
      <span class="quiet">Clients per minute that {what}:</span>
      {legendOf(max).map(({ level, from, to }) => (
        <span key={level}>
          <span class={`swatch level-${level}`} />
          {from === to ? count(from) : `${count(from)}–${count(to)}`}
        </span>
      ))}
    </div>
  );
}

/** The hour is wider than a phone's screen, so scroll to the newest minute whenever the width changes. */
function NewestInView({ children }: { readonly children: ComponentChildren }) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const element = box.current!;
    let width = 0;
    const watcher = new ResizeObserver(() => {
      if (element.clientWidth !== width) element.scrollTo({ left: element.scrollWidth });
      width = element.clientWidth;
    });
    watcher.observe(element);
    return () => watcher.disconnect();
  }, []);
  return (
    <div ref={box} class="hour">
      {children}
    </div>
  );
}

const STEPS: Readonly<Record<string, readonly [down: number, right: number]>> = {
  ArrowUp: [-1, 0],
  ArrowDown: [1, 0],
  ArrowLeft: [0, -1],
  ArrowRight: [0, 1],
};

function within(at: number, length: number): number {
  return Math.min(length - 1, Math.max(0, at));
}

function idOf(groups: readonly Group[], { prefix, minute }: Cell): string {
  return `cell-${groups.findIndex((group) => group.prefix === prefix)}-${minute}`;
}

interface HeatRowProps {
  readonly groups: readonly Group[];
  readonly group: Group;
  readonly max: number;
  /** The first minute whose counts are complete. */
  readonly known: number;
  readonly chosen: Cell;
  readonly timeOf: (minute: number) => string;
  readonly onCell: (cell: Cell) => void;
}

function HeatRow({ groups, group, max, known, chosen, timeOf, onCell }: HeatRowProps) {
  const { prefix, counts, locks } = group;
  return (
    <div role="row">
      <span role="rowheader" title={prefix}>
        <Name text={prefix} isOneLine />
        {locks.length > 1 && <span class="quiet">… ({count(locks.length)})</span>}
      </span>
      {counts.map((value, minute) => {
        const isChosen = chosen.prefix === prefix && chosen.minute === minute;
        const isPartial = minute < known;
        const label = `${timeOf(minute)}: ${!isPartial ? count(value) : value === 0 ? 'unknown' : `at least ${count(value)}`}`;
        return (
          <span
            key={minute}
            id={idOf(groups, { prefix, minute })}
            role="gridcell"
            class={`level-${levelOf(value, max)}${isPartial ? ' unknown' : ''}`}
            tabIndex={isChosen ? 0 : -1}
            aria-selected={isChosen}
            aria-label={label}
            title={label}
            onClick={() => onCell({ prefix, minute })}
          />
        );
      })}
    </div>
  );
}

interface CellLocksProps {
  readonly group: Group;
  readonly minute: number;
  readonly time: string;
  readonly what: string;
}

function CellLocks({ group, minute, time, what }: CellLocksProps) {
  const locks = group.locks.filter(({ counts }) => counts[minute] > 0);
  if (locks.length === 0)
    return (
      <Empty>
        There is no record that anybody {what} in this group at {time}. Choose a coloured cell.
      </Empty>
    );
  return (
    <Table caption={`Locks at ${time}`} columns={['Lock', `#Clients that ${what}`]}>
      {[...locks]
        .sort((a, b) => b.counts[minute] - a.counts[minute])
        .map(({ name, counts }) => (
          <tr key={name}>
            <th scope="row">
              <LockLink name={name} />
            </th>
            <td class="number">{count(counts[minute])}</td>
          </tr>
        ))}
    </Table>
  );
}
