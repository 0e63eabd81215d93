/** What happened to one lock, from the audit log. */
import { useEffect } from 'preact/hooks';
import { duration, moment } from '../format.ts';
import { Older } from '../older.tsx';
import { Empty, Loaded, Name, Table } from '../parts.tsx';
import { usePages } from '../state/pages.ts';
import type { Events } from '../../protocol/responses.ts';
import type { Page } from '../state/sections.ts';
import { lockPath, readNamed } from '../state/service.ts';

const EVERY_MS = 60_000;

/** @param version the history is reloaded whenever this changes */
export function History({ name, version }: { readonly name: string; readonly version: string }) {
  const history = usePages(name, (query) => readHistory(name, query), EVERY_MS);
  const hasNoLog = history.rejection?.status === 404;
  useEffect(() => {
    if (!hasNoLog) history.reload();
  }, [version]);
  if (hasNoLog)
    return <Empty>There is no history: this process keeps no audit log (start it with --audit).</Empty>;
  return (
    <Loaded live={history} what="the history" isPaused={history.isPaused}>
      {({ items, nextCursor }) => (
        <>
          {items.length > 0 ? (
            <Events events={items} />
          ) : (
            <Empty>The audit log has no {nextCursor !== undefined && 'recent '}events for this lock.</Empty>
          )}
          <Older pages={history} noun="event" />
        </>
      )}
    </Loaded>
  );
}

async function readHistory(name: string, query: string): Promise<Page<Events['events'][number]>> {
  const { events, nextCursor, sessionOwners } = await readNamed<Events>(
    `${lockPath(name)}/history${query}`,
    name,
  );
  return {
    items: events.map((one) => ({ ...one, owner: one.owner ?? sessionOwners?.[one.id] })),
    nextCursor,
  };
}

function Events({ events }: { readonly events: readonly Events['events'][number][] }) {
  return (
    <Table
      caption="History, newest first"
      columns={['Time', 'Event', 'Owner', '#Held for', '#Fencing token', 'Reason']}
    >
      {events.map(({ id, time, event, firing, owner, principal, heldMs, fencingToken, by, why }) => (
        <tr key={id}>
          <td>{moment(time)}</td>
          <td>
            {event === 'withdrawn' && by !== undefined ? 'wait cancelled' : event.replace('_', ' ')}{' '}
            {firing !== undefined && <Name text={firing} />}
          </td>
          <td>{(owner ?? principal) && <Name text={owner ?? principal ?? ''} />}</td>
          <td class="number">{heldMs === undefined ? '' : duration(heldMs)}</td>
          <td class="number">{fencingToken}</td>
          <td>{(by ?? why) && <Name text={[by && `by ${by}`, why].filter(Boolean).join(': ')} />}</td>
        </tr>
      ))}
    </Table>
  );
}
