import { describe, expect, test } from 'vitest';
import { checkKeysFile } from '../../../src/platform/config/access/keys.ts';
import type { Right } from '../../../src/platform/config/access/rights.ts';
import { grantsOf } from '../../../src/api/identity/claims.ts';

interface Rule {
  readonly claims?: Readonly<Record<string, string | number | boolean>>;
  readonly namespace?: string;
  readonly prefixes?: readonly string[];
  readonly rights: readonly Right[];
}

function grants(rules: readonly Rule[], claims: Record<string, unknown>, principal?: string) {
  const one = {
    issuer: 'https://id.example.com',
    audience: 'holdfast',
    jwks: 'https://id.example.com/jwks',
    ...(principal !== undefined && { principal }),
    rules,
  };
  return grantsOf(checkKeysFile({ keys: [], issuers: [one] }, 'keys.yaml').issuers[0], claims);
}

describe('grantsOf', () => {
  test('the first matching rule wins', () => {
    const rules: Rule[] = [
      { claims: { groups: 'ops', vip: true }, rights: ['admin'] },
      { claims: { groups: 'ops' }, prefixes: ['ops/'], rights: ['lock'] },
      { claims: { scope: 'locks:read' }, rights: ['read'] },
    ];
    const rightsOf = (claims: object): unknown => {
      const found = grants(rules, { sub: 's', ...claims });
      return typeof found === 'string' ? found : found.rights[0];
    };
    expect(rightsOf({ groups: ['dev', 'ops'], vip: true })).toBe('admin');
    expect(rightsOf({ groups: ['ops'], vip: 'true' })).toBe('lock');
    expect(rightsOf({ groups: 'ops' })).toBe('lock');
    expect(rightsOf({ scope: 'openid locks:read' })).toBe('read');
    for (const claims of [{}, { groups: 'opsx' }, { groups: 'dev ops' }, { scope: 'locks:reader' }]) {
      expect(rightsOf(claims)).toBe('no rule of the keys file matches its claims');
    }
  });

  test('finds nested claims, but prefers a literal claim name', () => {
    const rule: Rule = { claims: { 'realm_access.roles': 'locker' }, rights: ['lock'] };
    expect(grants([rule], { sub: 's', realm_access: { roles: ['locker'] } })).toMatchObject({
      principal: 's',
    });
    expect(grants([rule], { sub: 's', 'realm_access.roles': 'locker' })).toMatchObject({ principal: 's' });
    const both = (literal: string, nested: string) =>
      grants([rule], { sub: 's', 'realm_access.roles': literal, realm_access: { roles: nested } });
    expect(both('locker', 'guest')).toMatchObject({ principal: 's' });
    expect(both('guest', 'locker')).toMatch(/no rule/);
    expect(grants([{ claims: { constructor: 'x' }, rights: ['lock'] }], { sub: 's' })).toMatch(/no rule/);
  });

  test('finds claims whose names have dots, at any depth', () => {
    const rule: Rule = {
      claims: { 'kubernetes.io.namespace': 'shop', 'https://example.com/app.roles.eu.west': 'locker' },
      prefixes: ['${kubernetes.io.serviceaccount.name}/'],
      rights: ['lock'],
    };
    const claims = {
      sub: 's',
      kubernetes: { io: {} },
      'kubernetes.io': { namespace: 'shop', serviceaccount: { name: 'worker' } },
      'https://example.com/app': { roles: { 'eu.west': ['locker'] } },
    };
    expect(grants([rule], claims)).toMatchObject({ prefixes: ['worker/'] });
    expect(grants([rule], { ...claims, 'kubernetes.io': { namespace: 'other' } })).toMatch(/no rule/);
  });

  test.each([
    [{ scope: 'locks' }, { scope: ['openid', 'locks'] }, true],
    [{ scp: 'locks' }, { scp: 'User.Read locks' }, true],
    [{ scp: 'locks' }, { scp: ['openid', 'locks'] }, true],
    [{ scope: 'locks' }, { scp: 'User.Read locks' }, true],
    [{ 'ext.scopes': 'locks' }, { ext: { scopes: 'a locks' } }, true],
    [{ scope: 'locks admin' }, { scope: 'admin openid locks' }, true],
    [{ scope: 'locks admin' }, { scope: 'locks' }, false],
    [{ scope: 'locks' }, { scope: 'openid', scp: 'locks' }, false],
    [{ scp: 'locks' }, { scp: 'locks.read' }, false],
    [{ scope: ' ' }, { scope: 'a  b' }, false],
    [{ telescope: 'locks' }, { telescope: 'a locks' }, false],
  ])('scopes: the rule %j and the token %j match: %s', (wanted, claims, fits) => {
    expect(typeof grants([{ claims: wanted, rights: ['lock'] }], { sub: 's', ...claims }) !== 'string').toBe(
      fits,
    );
  });

  test('substitutes claims into principal, namespace and prefixes', () => {
    const rule: Rule = { namespace: 't-${tenant}', prefixes: ['${team.name}/', '{${n}}'], rights: ['lock'] };
    expect(grants([rule], { sub: 'a|b', tenant: 'x', team: { name: '${sub}' }, n: 7 }, 'sso:${sub}')).toEqual(
      { principal: 'sso:a|b', namespace: 't-x', prefixes: ['${sub}/', '{7}'], rights: ['lock'] },
    );
  });

  test('a token is rejected if a claim would widen or break the rule', () => {
    const rule: Rule = { namespace: '${tenant}', prefixes: ['${team}/'], rights: ['lock'] };
    const sound = { sub: 's', tenant: 't', team: 'a' };
    expect(grants([rule], sound)).toMatchObject({ prefixes: ['a/'] });
    for (const [change, reason] of [
      [{ team: '' }, 'its claim team is missing, or neither a string nor a number'],
      [{ team: undefined }, 'its claim team is missing'],
      [{ team: ['a', 'b'] }, 'its claim team is missing'],
      [{ tenant: 'a\0b' }, 'has control characters'],
      [{ tenant: 'x'.repeat(65) }, 'more than 64 bytes'],
      [{ sub: 'é'.repeat(33) }, 'more than 64 bytes'],
      [{ sub: undefined }, 'its claim sub is missing'],
    ] as const) {
      expect(grants([rule], { ...sound, ...change })).toContain(reason);
    }
  });
});
