/** One job: its firings, which an admin can reset or skip. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm, Result } from '../confirm.tsx';
import { Older } from '../older.tsx';
import { Empty, Loaded, Name, Table } from '../parts.tsx';
import { linkToLock } from '../route.ts';
import { jobPath, readFirings } from '../state/jobs.ts';
import { usePages } from '../state/pages.ts';
import type { Firing } from '../../protocol/responses.ts';
import { type Rejection, request, serviceTimeAt } from '../state/service.ts';
import { FIRING_COLUMNS, FiringCells } from './firing.tsx';

const EVERY_MS = 2_000;

/** The key is the verb of the API's route. */
const ACTIONS = {
  reset: { label: 'Reset', done: 'was reset, and can run again.' },
  skip: { label: 'Skip', done: 'is skipped.' },
} as const;

interface Change {
  readonly action: keyof typeof ACTIONS;
  readonly key: string;
  /** The record as it was when the dialog opened. Undefined for a key that the admin has typed. */
  readonly shown?: Firing;
  /** Why a typed key or the job's name may be a mistake. */
  readonly doubts?: readonly string[];
}

export function JobPage({ name, mayChange }: { readonly name: string; readonly mayChange: boolean }) {
  const firings = usePages(name, (query) => readFirings(name, query), EVERY_MS);
  const now = serviceTimeAt(firings.at);
  const [change, setChange] = useState<Change>();
  const [report, setReport] = useState<ComponentChildren>();
  return (
    <>
      <h1>
        <Name text={name} />
      </h1>
      <p>
        A job. <a href={linkToLock(name)}>Its lock</a> shows who runs it or waits for it, and its history.
      </p>
      {mayChange && (
        <SkipForm
          onSubmit={(key) =>
            setChange({ action: 'skip', key, doubts: doubtsAbout(key, firings.value?.items ?? []) })
          }
        />
      )}
      <Result>{report}</Result>
      <Loaded live={firings} what="the firings" isPaused={firings.isPaused}>
        {({ items }) =>
          items.length === 0 ? (
            <Empty>No firing of this job has a record.</Empty>
          ) : (
            <>
              <FiringTable firings={items} now={now} onChange={mayChange ? setChange : undefined} />
              <Older pages={firings} noun="firing" />
            </>
          )
        }
      </Loaded>
      {change && (
        <ChangeDialog
          name={name}
          change={change}
          onEnd={(result) => {
            setChange(undefined);
            setReport(result);
            if (result) firings.showNewest();
          }}
        />
      )}
    </>
  );
}

/** A skip under another name or key than the job's own has no effect, and the firing runs. */
function doubtsAbout(key: string, firings: readonly Firing[]): string[] {
  return [
    ...(firings.some(({ attempts }) => attempts > 0)
      ? []
      : ['No run of this job has a record, but I have checked its name.']),
    ...(key === key.trim() ? [] : ['The spaces around the key are intended.']),
  ];
}

function SkipForm({ onSubmit }: { readonly onSubmit: (key: string) => void }) {
  const [key, setKey] = useState('');
  const submit = (event: Event): void => {
    event.preventDefault();
    onSubmit(key);
  };
  return (
    <form class="search" onSubmit={submit}>
      <label class="grows">
        Key of a firing to skip
        <input
          type="text"
          required
          autocomplete="off"
          spellcheck={false}
          value={key}
          onInput={(event) => setKey(event.currentTarget.value)}
        />
      </label>
      <button type="submit">Skip a firing…</button>
    </form>
  );
}

interface FiringTableProps {
  readonly firings: readonly Firing[];
  readonly now: number;
  /** Undefined if the caller may not change firings. */
  readonly onChange: ((change: Change) => void) | undefined;
}

function FiringTable({ firings, now, onChange }: FiringTableProps) {
  const button = (action: Change['action'], firing: Firing) => (
    <button
      type="button"
      aria-label={`${ACTIONS[action].label} ${firing.key}`}
      onClick={() => onChange!({ action, key: firing.key, shown: firing })}
    >
      {ACTIONS[action].label}…
    </button>
  );
  return (
    <Table
      caption="Firings, newest first"
      columns={['Firing', ...FIRING_COLUMNS, ...(onChange ? ['Change'] : [])]}
    >
      {firings.map((firing) => (
        <tr key={firing.key}>
          <th scope="row">
            <Name text={firing.key} />
          </th>
          <FiringCells firing={firing} now={now} />
          {onChange && (
            <td class="action">
              {firing.endedAt !== null && button('reset', firing)}{' '}
              {firing.outcome !== 'succeeded' && button('skip', firing)}
            </td>
          )}
        </tr>
      ))}
    </Table>
  );
}

interface ChangeDialogProps {
  readonly name: string;
  readonly change: Change;
  /** Receives a report, or undefined if the admin has cancelled. */
  readonly onEnd: (report: ComponentChildren) => void;
}

function ChangeDialog({ name, change, onEnd }: ChangeDialogProps) {
  const { label, done } = ACTIONS[change.action];
  const key = <Name text={change.key} />;
  const report = (
    <p class="good">
      The firing {key} {done}
    </p>
  );
  return (
    <Confirm
      title={
        <>
          {label} the firing {key} of <Name text={name} />?
        </>
      }
      action={label}
      onConfirm={() => apply(name, change)}
      onClose={(isDone) => onEnd(isDone ? report : undefined)}
    >
      <p>{consequenceOf(change)}</p>
      {change.doubts?.map((doubt) => (
        <label key={doubt} class="check warn">
          <input type="checkbox" required /> {doubt}
        </label>
      ))}
    </Confirm>
  );
}

function consequenceOf({ action, shown }: Change): string {
  const outcome = shown?.outcome;
  if (action === 'skip') {
    const mayRun = outcome === undefined || outcome === 'running';
    return (
      "It will count as succeeded, so no client will start it while its record lasts: for 24 hours, and then while it is among the job's last 1,000 skips and there is room." +
      (mayRun ? ' An attempt that is running is not stopped.' : '')
    );
  }
  return outcome === 'succeeded'
    ? 'Its record will be deleted, so the next client that asks for this firing runs it again. Holdfast does not start it.'
    : 'Its record will be deleted. You need not reset it for a retry: a firing that has not succeeded can run again.';
}

async function apply(name: string, { action, key, shown }: Change): Promise<void> {
  // The API's reset has no condition, and must not delete a success that the admin hasn't seen. A new attempt is
  // among the newest records. This read also fails if a proxy changes the job's path.
  const { items } = await readFirings(name, '?limit=1000');
  const current = items.find((firing) => firing.key === key);
  if (shown && current && (current.outcome !== shown.outcome || current.startedAt !== shown.startedAt))
    throw new Error(
      `Nothing was changed, because this firing has changed meanwhile. Its outcome is now "${current.outcome}".`,
    );
  if (action === 'skip' && current?.outcome === 'succeeded' && !current.skipped)
    throw new Error('Nothing was changed, because this firing has already succeeded.');
  await request(`${jobPath(name)}/${action}`, 'POST', { key }).catch((error: Rejection) => {
    throw error.code === 'lock_held'
      ? new Error('Nothing was changed, because an attempt is still running.')
      : error;
  });
}
