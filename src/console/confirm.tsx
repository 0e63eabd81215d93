/** The dialog in which an admin confirms a change, and the message that then reports its result. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

interface ConfirmProps {
  readonly title: ComponentChildren;
  /** The label of the button that confirms. */
  readonly action: string;
  /** Makes the change. If it throws, the dialog stays open and shows the error. */
  readonly onConfirm: () => Promise<void>;
  /** Called when the dialog has closed, whether or not the change was made. */
  readonly onClose: (isDone: boolean) => void;
  readonly children: ComponentChildren;
}

export function Confirm({ title, action, onConfirm, onClose, children }: ConfirmProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  // The second click of a double click can arrive before the page has rendered, so this is no state.
  const phase = useRef<'asking' | 'working' | 'done'>('asking');
  const [progress, setProgress] = useState({ isWorking: false, error: '' });
  useEffect(() => dialog.current!.showModal(), []);
  const confirm = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (phase.current !== 'asking') return;
    phase.current = 'working';
    setProgress({ isWorking: true, error: '' });
    try {
      await onConfirm();
      phase.current = 'done';
      dialog.current?.close();
    } catch (error) {
      phase.current = 'asking';
      setProgress({ isWorking: false, error: (error as Error).message });
    }
  };
  // Closing can't take back a request that is on its way, so the dialog stays until the result is known.
  const closed = (): void =>
    phase.current === 'working' ? dialog.current!.showModal() : onClose(phase.current === 'done');
  return (
    <dialog ref={dialog} aria-labelledby="confirm-title" onClose={closed}>
      <form onSubmit={(event) => void confirm(event)}>
        <h2 id="confirm-title">{title}</h2>
        {children}
        <p role="alert" class="bad">
          {progress.error}
        </p>
        <div class="actions">
          <button type="button" disabled={progress.isWorking} onClick={() => dialog.current!.close()}>
            Cancel
          </button>
          <button type="submit" class="danger" aria-disabled={progress.isWorking}>
            {action}
          </button>
        </div>
      </form>
    </dialog>
  );
}

interface ReasonFieldProps {
  readonly value: string;
  readonly onInput: (value: string) => void;
}

export function ReasonField({ value, onInput }: ReasonFieldProps) {
  return (
    <>
      <label for="reason">Reason (for the service's log and the history)</label>
      <input
        id="reason"
        required
        pattern=".*\S.*"
        title="Spaces alone are no reason."
        autofocus
        autocomplete="off"
        value={value}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </>
  );
}

/** Takes the focus when it gets a message, because the button that opened the dialog may be gone. */
export function Result({ children }: { readonly children: ComponentChildren }) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (children) box.current!.focus();
  }, [children]);
  return (
    <div ref={box} class="result" role="status" tabIndex={-1}>
      {children}
    </div>
  );
}
