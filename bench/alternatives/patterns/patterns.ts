/** What applications do with locks. Each caller repeats one turn: it acquires, holds and releases. */
import { whole } from '../../../loadtest/report/text.ts';
import type { Client, Held } from './libraries.ts';

interface Caller {
  readonly index: number;
  /** The start of all names of this run. */
  readonly prefix: string;
  readonly client: Client;
  readonly clients: readonly Client[];
}

type Acquire = () => Promise<Held>;

/**
 * `fast` is a server without flags on this machine's disk, and `slow` adds 1 ms to each flush. `replicated` is one
 * process on three etcd members.
 */
export type Storage = 'fast' | 'slow' | 'replicated';
export type Language = 'C' | 'Python' | 'Go' | 'Java';

export interface Pattern {
  readonly title: string;
  readonly needs: keyof Client;
  readonly callers: number;
  /** If it is set, one client calls, and the services take turns. Otherwise six call a process on etcd. */
  readonly storage?: Storage;
  /** Each caller has a connection of its own instead. Redis is called in the same way. */
  readonly smallClients?: 'binary' | 'http';
  /** The callers are in a program of this language, which ignores `prepare`. In C, each has its own connection. */
  readonly language?: Language;
  readonly holdMs?: number;
  /** The locks of one turn, if it has several, or the states that it delivers. */
  readonly items?: number;
  readonly prepare: (caller: Caller) => Acquire | Promise<Acquire>;
}

const ACCOUNTS = 1_000;
const WATCHERS = 1_000;

export const STORAGE_TITLES: Readonly<Record<Storage, string>> = {
  slow: '1 ms disk',
  replicated: 'three replicas',
  fast: 'fast disk',
};

export const PATTERNS = {
  free: { title: '500 callers, free locks', needs: 'lock', callers: 500, prepare: ownLock },
  semaphore: semaphore(500, 100),
  pool: semaphore(1_000, 1_000, 100),
  'busy-pool': semaphore(1_250, 1_000, 100),
  turns: semaphore(1_500, 10),
  hot: { title: '500 callers, one lock', needs: 'lock', callers: 500, prepare: sameLock },
  readers: { title: '500 readers, 2 % writes', needs: 'holdfast', callers: 500, prepare: readOrWrite },
  transfers: {
    title: '200 callers, 2 of 1,000 accounts for 1 ms',
    needs: 'group',
    callers: 200,
    holdMs: 1,
    items: 2,
    prepare: transfer,
  },
  single: { title: 'one free lock', needs: 'lock', callers: 1, prepare: ownLock },
  group: { title: 'a group of 100 free locks', needs: 'group', callers: 1, items: 100, prepare: freeGroup },
  rivals: { title: 'two rivals, five locks', needs: 'tryGroup', callers: 1, items: 5, prepare: race },
  sessions: {
    title: '50 callers, a new session of 15 locks',
    needs: 'holdfast',
    callers: 50,
    items: 15,
    prepare: request,
  },
  watchers: {
    title: '1,000 watchers of one lock',
    needs: 'holdfast',
    callers: 1,
    items: 2 * WATCHERS,
    prepare: watched,
  },
  'default-1': oneClient('fast', 1),
  'default-16': oneClient('fast', 16),
  'default-500': oneClient('fast', 500),
  'default-hot': hotLock('fast'),
  'binary-8': smallClients('binary', 8),
  'binary-64': smallClients('binary', 64),
  'binary-1000': smallClients('binary', 1_000),
  'http-8': smallClients('http', 8),
  'http-64': smallClients('http', 64),
  'http-1000': smallClients('http', 1_000),
  'python-1': inLanguage('fast', 'Python', 1),
  'python-8': inLanguage('fast', 'Python', 8),
  'c-1000': inLanguage('fast', 'C', 1_000),
  'slow-1': oneClient('slow', 1),
  'slow-16': oneClient('slow', 16),
  'slow-500': oneClient('slow', 500),
  'slow-hot': hotLock('slow'),
  'slow-c-1': inLanguage('slow', 'C', 1),
  'slow-c-8': inLanguage('slow', 'C', 8),
  'slow-c-64': inLanguage('slow', 'C', 64),
  'slow-c-1000': inLanguage('slow', 'C', 1_000),
  'slow-go-1': inLanguage('slow', 'Go', 1),
  'slow-python-1': inLanguage('slow', 'Python', 1),
  'slow-java-1': inLanguage('slow', 'Java', 1),
  'replicated-1': oneClient('replicated', 1),
  'replicated-16': oneClient('replicated', 16),
  'replicated-500': oneClient('replicated', 500),
} satisfies Record<string, Pattern>;

export type PatternName = keyof typeof PATTERNS;

export function namesOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}/${i}`);
}

function semaphore(callers: number, limit: number, holdMs = 0): Pattern {
  const title = `${whole(callers)} callers, ${whole(limit)} permits${holdMs > 0 ? ` for ${holdMs} ms` : ''}`;
  const prepare = (caller: Caller) => () => caller.client.permit(caller.prefix, limit);
  return { title, needs: 'permit', callers, holdMs, prepare };
}

function oneClient(storage: Storage, callers: number): Pattern {
  const title = `${STORAGE_TITLES[storage]}, ${callers} ${callers === 1 ? 'caller' : 'callers'}`;
  return { title, needs: 'lock', callers, storage, prepare: newLock };
}

function hotLock(storage: Storage): Pattern {
  const pattern = oneClient(storage, 16);
  return { ...pattern, title: `${pattern.title} on one lock`, prepare: sameLock };
}

/** The load driver's workload `small-clients` in a closed loop: one socket, one name and one open request each. */
function smallClients(kind: NonNullable<Pattern['smallClients']>, callers: number): Pattern {
  const title = `${STORAGE_TITLES.fast}, ${whole(callers)} ${kind === 'http' ? 'HTTP connections' : 'TypeScript clients'}`;
  return { ...oneClient('fast', callers), title, smallClients: kind, prepare: ownLock };
}

function inLanguage(storage: Storage, language: Language, callers: number): Pattern {
  const title = `${STORAGE_TITLES[storage]}, ${whole(callers)} ${callers === 1 ? 'client' : 'clients'} in ${language}`;
  return { ...oneClient(storage, callers), title, language };
}

function newLock({ client, prefix, index }: Caller): Acquire {
  let count = 0;
  return () => client.lock(`${prefix}/${index}/${count++}`, index);
}

function ownLock({ client, prefix, index }: Caller): Acquire {
  const name = `${prefix}/${index}`;
  return () => client.lock(name, index);
}

function sameLock({ client, prefix, index }: Caller): Acquire {
  return () => client.lock(prefix, index);
}

function readOrWrite({ client, prefix }: Caller): Acquire {
  return () =>
    client.holdfast.acquire(prefix, {
      waitMs: Infinity,
      mode: Math.random() < 0.02 ? 'exclusive' : 'shared',
    });
}

function transfer({ client, prefix }: Caller): Acquire {
  return () => {
    const from = Math.floor(Math.random() * ACCOUNTS);
    const to = (from + 1 + Math.floor(Math.random() * (ACCOUNTS - 1))) % ACCOUNTS;
    return client.group([`${prefix}/${from}`, `${prefix}/${to}`]);
  };
}

function freeGroup({ client, prefix }: Caller): Acquire {
  const names = namesOf(prefix, 100);
  return () => client.group(names);
}

/** Two clients request the same free locks at once, without a wait. */
function race({ clients, prefix }: Caller): Acquire {
  let round = 0;
  return async () => {
    const names = namesOf(`${prefix}/${round++}`, 5);
    const groups = await Promise.all(clients.slice(0, 2).map((client) => client.tryGroup(names)));
    const winners = groups.filter((group) => group !== undefined);
    if (winners.length !== 1) throw new Error(`${winners.length} of two rivals got the group`);
    return winners[0];
  };
}

function request({ client, prefix, index }: Caller): Acquire {
  let count = 0;
  return async () => {
    const session = await client.holdfast.session();
    await Promise.all(namesOf(`${prefix}/${index}/${count++}`, 15).map((name) => session.acquire(name)));
    return { release: () => session.end() };
  };
}

/** The acquire and the release each end when all watchers have seen them. */
async function watched({ client, clients, prefix }: Caller): Promise<Acquire> {
  const watches = Array.from({ length: WATCHERS }, (_, i) =>
    clients[i % clients.length].holdfast.watch(prefix),
  );
  const allSee = (isHeld: boolean): Promise<unknown> =>
    Promise.all(
      watches.map(async (watch) => {
        for (let next = await watch.next(); next.value?.held !== isHeld; next = await watch.next())
          if (next.done) throw new Error('a watch has ended');
      }),
    );
  await allSee(false);
  return async () => {
    const lock = await client.lock(prefix, 0);
    await allSee(true);
    return { release: () => lock.release().then(() => allSee(false)) };
  };
}
