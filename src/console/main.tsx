/** The lock console: a page that calls the service like any other client (docs/guides/console.md). */
import { render } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { AccessPage } from './pages/access.tsx';
import type { Caller } from '../protocol/responses.ts';
import { ContentionPage } from './pages/contention.tsx';
import { type Live, Outage, useLive } from './state/live.ts';
import { ShardsDown } from './pages/health.tsx';
import { JobPage } from './pages/job.tsx';
import { JobsPage } from './pages/jobs.tsx';
import { LockPage } from './pages/lock.tsx';
import { LocksPage } from './pages/locks.tsx';
import { OverviewPage } from './pages/overview.tsx';
import { type Route, useRoute } from './route.ts';
import { ping, request, useKey, whenKeyRejected } from './state/service.ts';
import { Loaded } from './parts.tsx';
import { ShardsPage } from './pages/shards.tsx';
import { SignIn } from './pages/sign-in.tsx';

const CALLER_EVERY_MS = 60_000;
const PING_EVERY_MS = 2_000;
const PAGES = [
  ['', 'Overview'],
  ['locks', 'Locks'],
  ['jobs', 'Jobs'],
  ['contention', 'Contention'],
  ['shards', 'Shards'],
  ['access', 'Access'],
] as const;

function Root() {
  const { rejection } = useLive('ping', ping, PING_EVERY_MS);
  return (
    <Outage.Provider value={rejection}>
      <App />
    </Outage.Provider>
  );
}

function App() {
  const [signIns, setSignIns] = useState(0);
  const [notice, setNotice] = useState('');
  const live = useLive(`${signIns}`, () => request<Caller>('caller'), CALLER_EVERY_MS);
  const { value: caller, rejection } = live;
  const route = useRoute();
  useEffect(() => {
    addEventListener('keydown', searchOnSlash);
    return () => removeEventListener('keydown', searchOnSlash);
  }, []);
  const signOut = (why: string): void => {
    useKey('');
    setNotice(why);
    setSignIns(signIns + 1);
  };
  useEffect(() => whenKeyRejected((why) => caller && signOut(`You have been signed out. ${why}`)));
  if (rejection?.status === 401) return <SignIn notice={notice} onDone={() => setSignIns(signIns + 1)} />;
  if (caller === undefined) {
    return (
      <main class="alone">
        <Loaded live={live} what="the console">
          {() => null}
        </Loaded>
      </main>
    );
  }
  return (
    <>
      <Header caller={caller} page={route.page} onSignOut={() => signOut('')} />
      <Main route={route} caller={live} />
    </>
  );
}

interface HeaderProps {
  readonly caller: Caller;
  readonly page: string;
  readonly onSignOut: () => void;
}

function Header({ caller, page, onSignOut }: HeaderProps) {
  const shown = page === 'lock' || page === 'job' ? `${page}s` : page;
  return (
    <header class="top">
      <a class="brand" href="#/">
        Holdfast
      </a>
      <nav aria-label="Pages">
        {PAGES.map(([path, title]) => (
          <a key={path} href={`#/${path}`} aria-current={path === shown ? 'page' : undefined}>
            {title}
          </a>
        ))}
      </nav>
      <span class="caller">
        {caller.needsKey && (
          <>
            {caller.principal}{' '}
            <button type="button" onClick={onSignOut}>
              Sign out
            </button>
          </>
        )}
      </span>
    </header>
  );
}

interface PageProps {
  readonly route: Route;
  readonly caller: Live<Caller>;
}

function Main({ route, caller }: PageProps) {
  const main = useRef<HTMLElement>(null);
  const path = `${route.page}/${route.name}`;
  const isFirst = useRef(true);
  useEffect(() => {
    document.title = `${route.name || titleOf(route.page)} · Holdfast`;
    // Move the focus to the new page, for users of a keyboard or screen reader.
    if (!isFirst.current) main.current?.focus();
    isFirst.current = false;
  }, [path]);
  return (
    <main ref={main} tabIndex={-1} key={path}>
      {route.page !== '' && <ShardsDown />}
      <Page route={route} caller={caller} />
    </main>
  );
}

function Page({ route, caller }: PageProps) {
  const isAdmin = caller.value?.rights.includes('admin') ?? false;
  switch (route.page) {
    case '':
      return <OverviewPage query={route.query} />;
    case 'locks':
      return <LocksPage query={route.query} isAdmin={isAdmin} />;
    case 'lock':
      return <LockPage name={route.name} mayForce={isAdmin} />;
    case 'jobs':
      return <JobsPage query={route.query} />;
    case 'job':
      return <JobPage name={route.name} mayChange={isAdmin} />;
    case 'contention':
      return <ContentionPage query={route.query} />;
    case 'shards':
      return <ShardsPage />;
    case 'access':
      return <AccessPage live={caller} />;
    default:
      return <h1>There is no such page</h1>;
  }
}

function titleOf(page: string): string {
  return PAGES.find(([path]) => path === page)?.[1] ?? 'Not found';
}

/** `/` begins a search on every page. */
function searchOnSlash(event: KeyboardEvent): void {
  const isTyping = (event.target as Element | null)?.closest?.('input, textarea, dialog') !== null;
  if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  const field = document.getElementById('prefix');
  if (field === null) location.hash = '#/locks?search';
  else field.focus();
}

render(<Root />, document.body);
