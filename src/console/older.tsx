/** Says where a list in pages ends, and loads more of it. */
import { useState } from 'preact/hooks';
import { counted } from './format.ts';
import { Since } from './parts.tsx';
import type { Pages } from './state/pages.ts';

/** @param noun what one item is called */
export function Older<T>({ pages, noun }: { readonly pages: Pages<T>; readonly noun: string }) {
  const [progress, setProgress] = useState({ isLoading: false, error: '' });
  const { items, nextCursor } = pages.value!;
  if (nextCursor === undefined && !pages.isPaused) return null;
  const load = async (): Promise<void> => {
    if (progress.isLoading) return;
    setProgress({ isLoading: true, error: '' });
    const error = await pages.loadOlder().then(
      () => '',
      ({ message }: Error) => `Could not load older ${noun}s. ${message}`,
    );
    setProgress({ isLoading: false, error });
  };
  return (
    <div class="older">
      <span role="status">
        {nextCursor === undefined ? 'All' : 'Only the newest'} {counted(items.length, noun)} shown.
      </span>
      {nextCursor !== undefined && (
        <button type="button" aria-disabled={progress.isLoading} onClick={() => void load()}>
          Load older {noun}s
        </button>
      )}
      {pages.isPaused && (
        <>
          <span class="warn">
            Not updated since <Since at={pages.at} />.
          </span>
          <button type="button" onClick={pages.showNewest}>
            Show the newest
          </button>
        </>
      )}
      <span role="alert" class="bad">
        {progress.error}
      </span>
    </div>
  );
}
