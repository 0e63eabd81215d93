/** Asks for the API key or access token, which stays in the memory of this page. */
import { useState } from 'preact/hooks';
import { request, Rejection, useKey } from '../state/service.ts';

export function SignIn({ onDone }: { readonly onDone: () => void }) {
  const [typed, setTyped] = useState('');
  const [rejected, setRejected] = useState('');
  const signIn = async (event: Event): Promise<void> => {
    event.preventDefault();
    useKey(typed.trim());
    try {
      await request('caller');
      onDone();
    } catch (error) {
      useKey('');
      const isWrong = error instanceof Rejection && error.status === 401;
      setRejected(isWrong ? 'The service does not accept this key.' : (error as Error).message);
    }
  };
  return (
    <main class="alone">
      <h1>Holdfast</h1>
      <form onSubmit={(event) => void signIn(event)}>
        <label for="key">API key or access token</label>
        <input
          id="key"
          type="password"
          autocomplete="off"
          spellcheck={false}
          required
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
          aria-describedby="key-note"
        />
        <button type="submit">Sign in</button>
        <p id="key-note" class="quiet">
          The key is kept only in this page's memory, and is discarded when you close or reload the page.
        </p>
        <p role="alert" class="bad">
          {rejected}
        </p>
      </form>
    </main>
  );
}
