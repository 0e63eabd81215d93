/**
 * Acquire, hold and release over HTTP, with k6:
 *
 *   k6 run loadtest/k6/http.js -e URL=http://127.0.0.1:7420 -e RATE=500 -e SECONDS=30
 *
 * An open model: RATE locks per second are acquired and released, regardless of the server's responses. The
 * test fails if a request fails, a threshold is missed or a lock's fencing token does not rise.
 *
 *   URL      http://127.0.0.1:7420
 *   API_KEY  HOLDFAST_API_KEY, or none
 *   RATE     500 locks per second
 *   SECONDS  30
 *   HOLD_MS  0
 *   VUS      200 preallocated, up to ten times as many
 *   P50_MS, P95_MS   20, 60: latency thresholds
 */
import { check, sleep } from 'k6';
import exec from 'k6/execution';
import http from 'k6/http';
import { Counter, Rate } from 'k6/metrics';

const env = (name, usual) => __ENV[name] ?? usual;
const number = (name, usual) => Number(env(name, usual));

const URL = env('URL', 'http://127.0.0.1:7420').replace(/\/$/, '');
const VUS = number('VUS', 200);
const HOLD_MS = number('HOLD_MS', 0);
const P50_MS = number('P50_MS', 20);
const P95_MS = number('P95_MS', 60);
/** A unique prefix keeps the names of different runs apart. */
const RUN = `k6-${Date.now().toString(36)}`;

const failed = new Rate('holdfast_failed');
/** The throughput. k6's own http_reqs and iterations include rejections. */
const locks = new Counter('holdfast_locks');
const fallingFences = new Counter('holdfast_falling_fences');

export const options = {
  scenarios: {
    locks: {
      executor: 'constant-arrival-rate',
      rate: number('RATE', 500),
      timeUnit: '1s',
      duration: `${number('SECONDS', 30)}s`,
      preAllocatedVUs: VUS,
      maxVUs: VUS * 10,
      // k6 must not interrupt an iteration that holds a lock.
      gracefulStop: `${HOLD_MS + 30000}ms`,
    },
  },
  thresholds: {
    'http_req_duration{op:acquire}': [`p(50)<${P50_MS}`, `p(95)<${P95_MS}`],
    'http_req_duration{op:release}': [`p(50)<${P50_MS}`, `p(95)<${P95_MS}`],
    holdfast_failed: ['rate==0'],
    holdfast_falling_fences: ['count==0'],
    // Iterations for which no VU was free: the rate was not offered.
    dropped_iterations: ['count<1'],
  },
  summaryTrendStats: ['med', 'p(95)', 'p(99)', 'max'],
  discardResponseBodies: false,
};

/** Each VU has its own names, so that it sees their fencing tokens in order. */
const highest = new Map();
const NAMES_EACH = 8;

function headers(more) {
  const key = env('API_KEY', env('HOLDFAST_API_KEY', ''));
  return key === '' ? more : { ...more, Authorization: `Bearer ${key}` };
}

function release(path, lockToken, op) {
  return http.del(path, null, {
    headers: headers({ 'Holdfast-Lock-Token': lockToken }),
    tags: { op, name: 'DELETE /v1/locks/{name}' },
  });
}

export default function () {
  const name = `${env('RUN', RUN)}-${exec.vu.idInTest}-${exec.vu.iterationInInstance % NAMES_EACH}`;
  const path = `${URL}/v1/locks/${encodeURIComponent(name)}`;
  const json = headers({ 'Content-Type': 'application/json' });
  const lockToken = crypto.randomUUID();
  const granted = http.post(path, JSON.stringify({ ttlMs: 30000 + HOLD_MS, lockToken }), {
    headers: json,
    tags: { op: 'acquire', name: 'POST /v1/locks/{name}' },
  });
  const isGranted = check(granted, { 'granted (201)': ({ status }) => status === 201 });
  failed.add(!isGranted);
  // After a server error or a lost connection, the lock may be held.
  if (granted.status === 0 || granted.status >= 500) release(path, lockToken, 'cleanup');
  if (!isGranted) return;
  locks.add(1);
  const { fencingToken } = granted.json();
  const isRising = fencingToken > (highest.get(name) ?? 0);
  check(isRising, { 'the fencing token rose': (rose) => rose });
  if (!isRising) fallingFences.add(1);
  highest.set(name, fencingToken);
  if (HOLD_MS > 0) sleep(HOLD_MS / 1000);
  const released = release(path, lockToken, 'release');
  failed.add(!check(released, { 'released (204)': ({ status }) => status === 204 }));
}
