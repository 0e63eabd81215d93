/**
 * Acquire, hold and release over WebSockets (holdfast.v1.json), with k6:
 *
 *   k6 run loadtest/k6/websocket.js -e URL=ws://127.0.0.1:7420 -e SOCKETS=100 -e RATE=2000
 *
 * SOCKETS clients, each with its own socket, together acquire RATE locks per second, regardless of the
 * server's responses. Latencies count from the intended send time. The test fails if a threshold is missed, a
 * request fails or gets no response, or a lock's fencing token does not rise.
 *
 *   URL      ws://127.0.0.1:7420
 *   API_KEY  HOLDFAST_API_KEY, or none
 *   SOCKETS  50
 *   RATE     1000 locks per second, over all sockets
 *   SECONDS  30
 *   HOLD_MS  0
 *   P50_MS, P95_MS   20, 60
 */
import exec from 'k6/execution';
import { Counter, Rate, Trend } from 'k6/metrics';
import { WebSocket } from 'k6/experimental/websockets';

const env = (name, usual) => __ENV[name] ?? usual;
const number = (name, usual) => Number(env(name, usual));

const URL = `${env('URL', 'ws://127.0.0.1:7420').replace(/^http/, 'ws').replace(/\/$/, '')}/v1/ws`;
const SOCKETS = number('SOCKETS', 50);
const RATE = number('RATE', 1000);
const SECONDS = number('SECONDS', 30);
const HOLD_MS = number('HOLD_MS', 0);
const P50_MS = number('P50_MS', 20);
const P95_MS = number('P95_MS', 60);
/** How long to wait for the last locks to be released. */
const DRAIN_MS = HOLD_MS + 10000;
/** Names per socket. A name that is still in use is skipped. */
const NAMES_EACH = 256 + Math.ceil((HOLD_MS * RATE) / SOCKETS / 1000);
const EVERY_MS = (1000 * SOCKETS) / RATE;
/** How often to check for due acquires. k6's timers can be a few milliseconds late. */
const TICK_MS = Math.max(1, Math.min(EVERY_MS, 4));

const acquire = new Trend('holdfast_acquire', true);
const release = new Trend('holdfast_release', true);
const failed = new Rate('holdfast_failed');
const locks = new Counter('holdfast_locks');
const withoutResponse = new Counter('holdfast_unanswered');
const fallingFences = new Counter('holdfast_falling_fences');

export const options = {
  scenarios: {
    sockets: {
      executor: 'per-vu-iterations',
      vus: SOCKETS,
      iterations: 1,
      maxDuration: `${SECONDS + DRAIN_MS / 1000 + 30}s`,
    },
  },
  thresholds: {
    holdfast_acquire: [`p(50)<${P50_MS}`, `p(95)<${P95_MS}`],
    holdfast_release: [`p(50)<${P50_MS}`, `p(95)<${P95_MS}`],
    holdfast_failed: ['rate==0'],
    holdfast_unanswered: ['count==0'],
    holdfast_falling_fences: ['count==0'],
    holdfast_locks: [`count>${Math.floor(0.99 * RATE * SECONDS)}`],
  },
  summaryTrendStats: ['med', 'p(95)', 'p(99)', 'max'],
};

export function setup() {
  return { run: `k6-${Date.now().toString(36)}` };
}

export default function ({ run }) {
  const key = env('API_KEY', env('HOLDFAST_API_KEY', ''));
  const headers = key === '' ? {} : { Authorization: `Bearer ${key}` };
  const socket = new WebSocket(URL, 'holdfast.v1.json', { headers });
  socket.addEventListener('open', () => new Client(socket, `${run}-${exec.vu.idInTest}`).start());
  socket.addEventListener('error', (event) => {
    failed.add(true);
    // Aborting the test would keep the other sockets from releasing their locks.
    console.error(`the socket failed: ${event.error}`);
  });
}

class Client {
  constructor(socket, prefix) {
    this.socket = socket;
    this.prefix = prefix;
    /** Pending requests by id, the names in use, and the highest fencing token of each name. */
    this.open = new Map();
    this.busy = new Set();
    this.highest = new Map();
    this.nextId = 1;
    this.nextName = 0;
    this.isFinished = false;
  }

  start() {
    const { socket } = this;
    socket.addEventListener('message', ({ data }) => {
      const parsed = JSON.parse(data);
      for (const response of Array.isArray(parsed) ? parsed : [parsed]) this.responded(response);
    });
    socket.addEventListener('close', () => {
      if (!this.isFinished) failed.add(true);
    });
    // Spread the sockets' start times evenly.
    this.dueAt = Date.now() + EVERY_MS * Math.random();
    const endAt = this.dueAt + SECONDS * 1000;
    const timer = setInterval(() => {
      const now = Date.now();
      for (; this.dueAt <= now && this.dueAt < endAt; this.dueAt += EVERY_MS) this.acquire(this.dueAt);
      if (now >= endAt) {
        clearInterval(timer);
        this.finish(endAt + DRAIN_MS);
      }
    }, TICK_MS);
  }

  finish(until) {
    const timer = setInterval(() => {
      if (this.busy.size > 0 && Date.now() < until) return;
      clearInterval(timer);
      withoutResponse.add(this.busy.size);
      this.isFinished = true;
      this.socket.close();
    }, 20);
  }

  send(op, name, dueAt, more) {
    const id = this.nextId++;
    this.open.set(id, { op, name, dueAt, lockToken: more.lockToken });
    this.socket.send(JSON.stringify({ id, op, name, ...more }));
  }

  acquire(dueAt) {
    for (let i = 0; i < NAMES_EACH; i++) {
      const name = `${this.prefix}-${this.nextName++ % NAMES_EACH}`;
      if (this.busy.has(name)) continue;
      this.busy.add(name);
      this.send('acquire', name, dueAt, { ttlMs: 30000 + HOLD_MS, lockToken: crypto.randomUUID() });
      return;
    }
    failed.add(true);
  }

  responded(response) {
    const request = this.open.get(response.id);
    if (request === undefined || response.event !== undefined) return;
    this.open.delete(response.id);
    const now = Date.now();
    const { op, name, dueAt, lockToken } = request;
    const isGood = response.status === (op === 'acquire' ? 201 : 204);
    failed.add(!isGood);
    if (isGood && op === 'acquire') this.granted(response, name, now - dueAt);
    else if (isGood) release.add(now - dueAt);
    // After a server error, the lock may be held.
    if (response.status >= 500 && op === 'acquire') this.send('release', name, now, { lockToken });
    else if (!isGood || op === 'release') this.busy.delete(name);
  }

  granted({ fencingToken, lockToken }, name, latencyMs) {
    acquire.add(latencyMs);
    locks.add(1);
    if (fencingToken <= (this.highest.get(name) ?? 0)) fallingFences.add(1);
    this.highest.set(name, fencingToken);
    const letGo = () => this.send('release', name, Date.now(), { lockToken });
    if (HOLD_MS > 0) setTimeout(letGo, HOLD_MS);
    else letGo();
  }
}
