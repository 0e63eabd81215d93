/** The caller's identity, rights and quotas, a session lookup, and for admins the keys of their namespace. */
import { useState } from 'preact/hooks';
import type { Session } from '../../protocol/claim-fields.ts';
import type { Caller, Key, Quota } from '../../protocol/responses.ts';
import type { Live } from '../state/live.ts';
import { Loaded, Name, Owner, Table } from '../parts.tsx';
import { linkTo } from '../route.ts';
import { type Rejection, request } from '../state/service.ts';
import { count, moment } from '../format.ts';

export function AccessPage({ live }: { readonly live: Live<Caller> }) {
  return (
    <>
      <h1>Access</h1>
      <Loaded live={live} what="your access">
        {(caller) => (
          <>
            {caller.needsKey ? (
              <You caller={caller} />
            ) : (
              <p>This service runs without keys: anyone who can reach it has full access.</p>
            )}
            <Limits caller={caller} />
            <SessionSearch />
            {caller.keys && <Keys keys={caller.keys} />}
          </>
        )}
      </Loaded>
    </>
  );
}

function You({ caller }: { readonly caller: Caller }) {
  const { principal, namespace, prefixes, rights, expires } = caller;
  return (
    <dl>
      <dt>You are</dt>
      <dd>{principal}</dd>
      <dt>Rights</dt>
      <dd>{rights.join(', ')}</dd>
      <dt>Locks</dt>
      <dd>
        {prefixes === undefined ? 'all' : `names starting with ${prefixes.join(', ')}`} in the namespace{' '}
        {namespace}
      </dd>
      <dt>Valid until</dt>
      <dd>{expires === undefined ? 'no expiry date' : moment(expires)}</dd>
    </dl>
  );
}

const QUOTAS = ['locks', 'waiters', 'sessions', 'sockets'] as const;

function Limits({ caller: { requestsPerSecond, burst = 0, quotas } }: { readonly caller: Caller }) {
  if (requestsPerSecond === undefined && quotas.length === 0) {
    return <p class="quiet">No rate limit and no quota applies to you.</p>;
  }
  const show = (quota: Quota, of: (typeof QUOTAS)[number]): string =>
    quota[of] === undefined ? '' : count(quota[of]);
  return (
    <>
      {requestsPerSecond !== undefined && (
        <p>
          You may send {count(requestsPerSecond)} requests per second, in bursts of up to {count(burst)}.
        </p>
      )}
      {quotas.length > 0 && (
        <Table
          caption="Quotas (maximum at any one time)"
          columns={['Scope', ...QUOTAS.map((of) => `#${of}`)]}
        >
          {quotas.map((quota) => (
            <tr key={quota.of}>
              <th scope="row">your {quota.of}</th>
              {QUOTAS.map((of) => (
                <td key={of} class="number">
                  {show(quota, of)}
                </td>
              ))}
            </tr>
          ))}
        </Table>
      )}
    </>
  );
}

/** The service doesn't tell these cases apart, so that nobody can probe for the ids of others. */
const NOT_YOURS =
  'You have no session with this id. It has ended, has never existed, or belongs to another principal, who alone can look it up.';

/** Session ids are secrets, so sessions can't be listed, and the id is sent in a header. */
function SessionSearch() {
  const [id, setId] = useState('');
  const [found, setFound] = useState<(Session & { readonly endsAt: number }) | string>('');
  const search = async (event: Event): Promise<void> => {
    event.preventDefault();
    setFound('Looking up the session…');
    setFound(
      await request<Session>('sessions', 'GET', undefined, { 'Holdfast-Session-Id': id.trim() }).then(
        (session) => ({ ...session, endsAt: Date.now() + session.expiresInMs }),
        (error: Rejection) => (error.code === 'session_ended' ? NOT_YOURS : error.message),
      ),
    );
  };
  return (
    <form class="search" onSubmit={(event) => void search(event)}>
      <label class="grows">
        Look up a session by its id
        <input
          id="session"
          pattern="\s*[!-~]+\s*"
          required
          autocomplete="off"
          spellcheck={false}
          value={id}
          onInput={(event) => setId(event.currentTarget.value)}
        />
      </label>
      <button type="submit">Look up</button>
      <p role="status">
        {typeof found === 'string' ? (
          found
        ) : (
          <>
            <Owner owner={found.owner ?? ''} />: the session ends at {moment(found.endsAt)} unless it is kept
            alive. {found.owner && <a href={linkTo('locks', { owner: found.owner })}>Locks of this owner</a>}
          </>
        )}
      </p>
    </form>
  );
}

function Keys({ keys }: { readonly keys: readonly Key[] }) {
  return (
    <Table
      caption="API keys of your namespace"
      columns={['Principal', 'Key', 'Stored in', 'State', 'Rights', 'Names', 'Valid until']}
    >
      {keys.map(({ id, principal, rights, prefixes, expires, source, expired, revoked }) => (
        <tr key={id}>
          <th scope="row">
            <Name text={principal} />
          </th>
          <td>
            <code>hf_{id}_…</code>
          </td>
          <td>{source === 'file' ? "this process's file" : 'the cluster'}</td>
          <td>{revoked || expired ? <span class="bad">{revoked ? 'revoked' : 'expired'}</span> : 'valid'}</td>
          <td>{rights.join(', ')}</td>
          <td>
            {rights.length > 0 && <Name text={prefixes?.map((prefix) => `${prefix}…`).join(', ') ?? 'all'} />}
          </td>
          <td>{expires ?? ''}</td>
        </tr>
      ))}
    </Table>
  );
}
