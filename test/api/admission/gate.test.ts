/** HTTP, JSON and binary reject the same requests for the same reason, also when several reasons apply. */
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { WaitingFlows } from '../../../src/api/admission/overload/waiting-flows.ts';
import { DRAINING, MAYBE_STALE } from '../../../src/api/admission/restrictions.ts';
import { Freshness } from '../../../src/api/admission/stale-requests.ts';
import { Authenticator } from '../../../src/api/identity/auth.ts';
import { checkKeysFile, makeKey } from '../../../src/platform/config/access/keys.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { TOKEN } from '../rig/calls.ts';
import { PROTOCOLS, send } from '../rig/protocols.ts';
import { type Rig, startRig } from '../rig/rig.ts';

const OPS = ['acquire', 'get', 'renew', 'release'] as const;
/** In the order in which they apply. */
const REASONS = [
  { name: 'rate', code: 'rate_limited', exempt: ['renew', 'release'] },
  { name: 'rights', code: 'forbidden', exempt: [] },
  { name: 'stall', code: MAYBE_STALE.code, exempt: ['release'] },
  { name: 'stop', code: 'draining', exempt: ['renew', 'release'] },
  { name: 'overload', code: 'overloaded', exempt: ['renew', 'release'] },
  { name: 'caps', code: 'overloaded', exempt: ['renew', 'release'] },
];
/** The codes of requests that pass. Nobody holds the locks. */
const PASSED = { acquire: undefined, get: undefined, renew: 'not_held', release: 'not_held' };

const keys = { free: makeKey(), limited: makeKey(), narrow: makeKey(), limitedNarrow: makeKey() };
let rig: Rig;
let names = 0;

beforeAll(async () => {
  const entries = Object.entries(keys).map(([name, { id, hash }]) => ({
    id,
    hash,
    principal: name.startsWith('limited') ? 'limited' : 'free',
    rights: ['lock'],
    ...(/narrow/i.test(name) && { prefixes: ['other/'] }),
  }));
  const limits = [{ principal: 'free', requestsPerSecond: 1_000_000 }];
  // A socket's handshake or the first HTTP request below uses up this rate.
  const rates = { principal: { perSecond: 0.001, burst: 1 }, address: undefined };
  const auth = new Authenticator(
    checkKeysFile({ keys: entries, limits }, 'keys.yaml'),
    Date.now,
    undefined,
    rates,
  );
  rig = await startRig({ auth });
  await send(rig, 'http', { op: 'get', name: 'a' }, keys.limited.key);
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => rig.stop());

/** Puts the process into a state with these reasons, and returns how to undo that. */
function cause(reasons: readonly string[]): () => void {
  const { core } = rig.front;
  if (reasons.includes('stall')) {
    vi.spyOn(Freshness.prototype, 'mayBeStale').mockReturnValue(true);
    vi.spyOn(core.staleRequests, 'mayHaveWaited').mockReturnValue(true);
  }
  if (reasons.includes('stop')) core.restriction = DRAINING;
  if (reasons.includes('overload')) {
    vi.spyOn(core.overload, 'sweep').mockReturnValue();
    vi.spyOn(core.overload.settings.backlogs, 'shareFilledTo').mockImplementation((fill) =>
      fill > 2 ? 0 : 1 / 2,
    );
    vi.spyOn(core.overload.settings.backlogs, 'fillAt').mockReturnValue(2);
    vi.spyOn(WaitingFlows.prototype, 'takeAllowance').mockReturnValue(false);
    core.overload.load.name = 'shedding';
  }
  const open = reasons.includes('caps') ? LIMITS.processRequestsMax : 0;
  core.connections.open += open;
  return () => {
    vi.restoreAllMocks();
    core.restriction = undefined;
    core.overload.load.name = 'calm';
    core.connections.open -= open;
  };
}

const PAIRS = REASONS.flatMap((first, i) => REASONS.slice(i + 1).map((second) => [first, second]));
const CASES = [[], ...REASONS.map((reason) => [reason]), ...PAIRS, REASONS];

test.each(CASES.map((reasons) => [reasons.map(({ name }) => name), reasons] as const))(
  '%j',
  async (applying, reasons) => {
    const [isLimited, isNarrow] = [applying.includes('rate'), applying.includes('rights')];
    const { key } = isLimited
      ? keys[isNarrow ? 'limitedNarrow' : 'limited']
      : keys[isNarrow ? 'narrow' : 'free'];
    for (const op of OPS) {
      const first = reasons.find(({ exempt }) => !(exempt as string[]).includes(op));
      const codes: Record<string, unknown> = {};
      for (const protocol of PROTOCOLS) {
        const request = { op, name: `gate/${names++}`, ...(op !== 'get' && { lockToken: TOKEN }) };
        let undo = (): void => {};
        const response = await send(rig, protocol, request, key, () => (undo = cause(applying))).finally(() =>
          undo(),
        );
        codes[protocol] = response['code'];
      }
      const code = first?.code ?? PASSED[op];
      expect({ op, ...codes }).toEqual({ op, http: code, json: code, binary: code });
    }
  },
);
