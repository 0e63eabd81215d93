/** The cells that describe a firing, in the list of jobs and on a job's page. */
import { count, duration, moment } from '../format.ts';
import { Owner } from '../parts.tsx';
import { hasFailed } from '../state/jobs.ts';
import type { Firing } from '../../protocol/responses.ts';

export const FIRING_COLUMNS = ['Outcome', 'Started', '#Duration', 'Ran on', '#Attempts'];

interface FiringCellsProps {
  readonly firing: Firing;
  /** Until when a running firing is counted, in ms since 1970. */
  readonly now: number;
  /** The job's latest attempt that has ended did not succeed. */
  readonly isFailing?: boolean | undefined;
}

export function FiringCells({ firing, now, isFailing }: FiringCellsProps) {
  const { outcome, skipped, owner, startedAt, endedAt, attempts } = firing;
  const hasRun = attempts > 0;
  const ms = Math.max(0, (endedAt === null ? now : Date.parse(endedAt)) - Date.parse(startedAt));
  const tone = hasFailed(firing) ? 'bad' : outcome === 'succeeded' && !skipped ? 'good' : undefined;
  return (
    <>
      <td>
        <b class={tone}>{skipped ? 'skipped' : outcome}</b>
        {isFailing && !hasFailed(firing) && <b class="bad"> after a failure</b>}
        {!hasRun && owner !== '' && (
          <>
            {' '}
            by <Owner owner={owner} />
          </>
        )}
      </td>
      <td>{moment(startedAt)}</td>
      <td class="number">{hasRun && (ms < 1_000 ? `${Math.round(ms)} ms` : duration(ms))}</td>
      <td>{hasRun && <Owner owner={owner} />}</td>
      <td class="number">{count(attempts)}</td>
    </>
  );
}
