/** Asks for the API key or access token, which stays in the memory of this page. */
import { useState } from 'preact/hooks';
import { request, type Rejection, useKey } from '../state/service.ts';

/** Keys and tokens are visible ASCII. A browser refuses to send most other characters in a header. */
const CREDENTIAL = /^[!-~]+$/;

interface SignInProps {
  /** Why the user has been signed out, or ''. */
  readonly notice: string;
  readonly onDone: () => void;
}

export function SignIn({ notice, onDone }: SignInProps) {
  const [typed, setTyped] = useState('');
  const [rejected, setRejected] = useState(notice);
  const signIn = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (!CREDENTIAL.test(typed.trim()))
      return setRejected(
        'This is not a key or token: it contains spaces or other characters that they never have.',
      );
    useKey(typed.trim());
    try {
      await request('caller');
      onDone();
    } catch (error) {
      useKey('');
      setRejected((error as Rejection).message);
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
          This page sends it with each request{!isSecureContext && <b class="warn"> without encryption</b>},
          and keeps it in memory until you sign out, reload or close the page.
        </p>
        <p role="alert" class="bad">
          {rejected}
        </p>
      </form>
    </main>
  );
}
