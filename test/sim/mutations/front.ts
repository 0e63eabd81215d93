/** Faults in identity, admission and the HTTP transport. */
import type { Mutation } from './mutation.ts';

export const FRONT_MUTATIONS: readonly Mutation[] = [
  {
    name: "/v1/caller ignores an admin key's prefixes",
    file: 'src/api/identity/identity.ts',
    find: "return (prefixes ?? ['']).every(",
    replace: 'return [].every(',
    needsBuild: true,
    tests: 'test/e2e/access/access',
    title: 'an admin gets the audit events and the keys within its prefixes',
  },
  {
    name: 'the sockets of a revoked key stay valid',
    file: 'src/api/identity/auth.ts',
    find: 'identity.revoked = true;',
    replace: '',
    tests: 'test/api/identity/auth',
    title: 'revokes changed and removed ones',
  },
  {
    name: 'an access token for another audience is accepted',
    file: 'src/api/identity/access-tokens.ts',
    find: 'audience: [...issuer.audience],',
    replace: '',
    tests: 'test/api/identity/access-tokens',
    title: 'unless issuer, audience, time, key and algorithm are right',
  },
  {
    name: "callers take no turns, so one caller's renewals crowd out the others",
    file: 'src/api/admission/overload/waiting-upkeep.ts',
    find: 'level.credit -= flow.first!.count;',
    replace: 'void level;',
    tests: 'test/api/admission/waiting-upkeep',
    title: 'a holder gets half beside 2,000 lighter connections',
  },
  {
    name: "a keep-alive's ops for its locks pass admission without waiting for room",
    file: 'src/api/admission/overload/overload.ts',
    find: "if (steps.part === 'upkeep') this.count(",
    replace: "if (steps.part === 'upkeep') return run(true);\n    if (false) this.count(",
    tests: 'test/api/admission/steps',
    title: "a keep-alive's ops for its locks wait for room",
  },
  {
    name: 'monthly+report is granted beside "monthly report"',
    file: 'src/api/transports/http/bare-plus.ts',
    find: "return path.includes('+');",
    replace: 'return false;',
    tests: 'test/api/transports/http/http',
    title: 'a bare + is rejected, because it may stand for a space',
  },
  {
    name: 'a listing drops the U+FEFF at the start of an owner, so force-release misses its lock',
    file: 'src/protocol/field-checks.ts',
    find: '{ ignoreBOM: true }',
    replace: '{}',
    tests: 'test/api/claim-fields',
  },
  {
    name: 'stalled uploads fill the memory',
    file: 'src/api/transports/http/unfinished-body.ts',
    find: 'while (totalBytes > LIMITS.unfinishedBodiesBytesMax) {',
    replace: 'while (false) {',
    tests: 'test/api/transports/http/unfinished-body',
    title: 'drops the oldest of the largest bodies at the bound',
  },
];
