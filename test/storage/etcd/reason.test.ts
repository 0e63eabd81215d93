/** Tests the reasons derived from error messages. The samples come from the library versions in use. */
import { expect, it } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { reasonOf } from '../../../src/storage/etcd/grpc/reason.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { failureOf } from '../conformance/scene.ts';

it.each([
  ['connect ECONNREFUSED 127.0.0.1:2379', 'refused'],
  ['getaddrinfo ENOTFOUND etcd-0', 'name_not_found'],
  ['getaddrinfo EAI_AGAIN etcd-0', 'name_not_found'],
  ['connect EHOSTUNREACH 10.0.0.1:2379', 'no_answer'],
  ['no connection within 750 ms', 'no_answer'],
  ['certificate has expired', 'certificate'],
  ['self-signed certificate in certificate chain', 'certificate'],
  [
    "Hostname/IP does not match certificate's altnames: IP: 127.0.0.1 is not in the cert's list: ",
    'certificate',
  ],
  ['C0:error:0A000418:SSL routines:ssl3_read_bytes:tlsv1 alert unknown ca', 'certificate'],
  ['80:error:0A00010B:SSL routines:ssl3_get_record:wrong version number', 'not_understood'],
  ['etcdserver: authentication failed, invalid user ID or password', 'wrong_password'],
  ['etcdserver: user name is empty', 'login_required'],
  ['etcdserver: permission denied', 'not_allowed'],
  ['etcdserver: no leader', 'no_quorum'],
  ['etcdserver: request timed out', 'no_quorum'],
  ['etcdserver: rpc not supported for learner', 'learner'],
  ['etcdserver: mvcc: database space exceeded', 'full'],
  ['something new', 'other'],
])('%s: %s', (text, reason) => {
  expect(reasonOf(text)).toBe(reason);
});

it('a failure names the addresses that were tried, over both clients', async () => {
  const ports = await freePorts(2);
  const endpoints = ports.map((port) => `http://127.0.0.1:${port}`);
  const store = openEtcdStore({ name: 's0', engine: 'etcd', endpoints, weight: 1 });
  for (const call of [store.confirm('x'), store.get('x')]) {
    const failure = await failureOf(call);
    expect(failure).toMatchObject({ outcome: 'rejected', reason: 'refused' });
    expect(failure.addresses.length).toBeGreaterThan(0);
    for (const { address, reason } of failure.addresses) {
      expect(endpoints).toContain(address);
      expect(reason).toBe('refused');
    }
  }
  await store.close();
});
