/** Asks an admin for the reason for a forced release, and shows which holders it affects. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Holder } from '../state/responses.ts';
import { Name, Owner } from '../parts.tsx';
import { request, lockPath, readLock, type Rejection } from '../state/service.ts';
import { count, counted } from '../format.ts';

interface ForceDialogProps {
  readonly name: string;
  readonly holders: readonly Holder[];
  /** True if `holders` are all the holders of the lock. */
  readonly isAll: boolean;
  readonly queueLength: number;
  /** Receives a success message, or '' if nothing was released. */
  readonly onEnd: (done: string) => void;
}

const SHOWN_MAX = 10;

export function ForceDialog({ name, holders, isAll, queueLength, onEnd }: ForceDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [reason, setReason] = useState('');
  const [rejected, setRejected] = useState('');
  useEffect(() => dialog.current!.showModal(), []);
  const release = async (event: Event): Promise<void> => {
    event.preventDefault();
    try {
      const released = await forceRelease(name, holders, reason);
      onEnd(`${counted(released, 'claim')} released by force.`);
    } catch (error) {
      const { code, message } = error as Rejection;
      setRejected(
        code === 'not_held' ? 'This claim has ended in the meantime. Nothing was released.' : message,
      );
    }
  };
  return (
    <dialog ref={dialog} aria-labelledby="force-title" onClose={() => onEnd('')}>
      <form onSubmit={(event) => void release(event)}>
        <h2 id="force-title">
          Release <Name text={name} /> by force?
        </h2>
        <p>{isAll ? 'The lock will be taken from' : 'One of several claims will be released, held by'}</p>
        <ul>
          {holders.slice(0, SHOWN_MAX).map(({ owner, fencingToken }) => (
            <li key={fencingToken}>
              <Owner owner={owner} /> <span class="quiet">fencing token {fencingToken}</span>
            </li>
          ))}
          {holders.length > SHOWN_MAX && <li>and {counted(holders.length - SHOWN_MAX, 'other')}</li>}
        </ul>
        <p>
          This does not stop the holders: they may still be working on what the lock protects.{' '}
          {queueLength > 0 && `${count(queueLength)} waiting: the next waiter gets the lock immediately.`}
        </p>
        <label for="reason">Reason, for the audit log</label>
        <input
          id="reason"
          required
          maxLength={200}
          autocomplete="off"
          value={reason}
          onInput={(event) => setReason(event.currentTarget.value)}
        />
        <p role="alert" class="bad">
          {rejected}
        </p>
        <div class="actions">
          <button type="button" onClick={() => dialog.current!.close()}>
            Cancel
          </button>
          <button type="submit" class="danger">
            Release by force
          </button>
        </div>
      </form>
    </dialog>
  );
}

/**
 * A single claim is identified by its fencing token, so that a client that got the lock in the meantime is
 * not affected.
 */
async function forceRelease(name: string, holders: readonly Holder[], reason: string): Promise<number> {
  const query = new URLSearchParams({ force: 'true', reason });
  if (holders.length === 1) query.set('fencingToken', String(holders[0].fencingToken));
  // After the release, it would be too late to learn that the path leads to another lock.
  await readLock(name);
  const { released } = await request<{ released: number }>(`${lockPath(name)}?${query}`, 'DELETE');
  return released;
}
