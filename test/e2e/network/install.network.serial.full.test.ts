/** `holdfast cluster install` and `renew`, on hosts with their own /etc. */
import { expect, test } from 'vitest';
import type { Outcome, Step } from '../../../harness/network/installation.ts';
import type { Report } from '../../../harness/network/lifecycle.ts';
import { runCase, sandboxMissing } from './expectations.ts';

const BEFORE_ANY_CHANGE: [Step, number, RegExp][] = [
  ['old etcd', 69, /etcd 3\.5\.16 is too old.*\n +curl -fL https:/],
  ['broken etcd', 69, /etcd does not report its version \(it ended with 3\)/],
  ['no root', 77, /run it with sudo/],
  ['no systemd', 69, /systemd does not run/],
  ['not unpacked', 69, /from \/opt\/holdfast\. Unpack the archive there/],
  ['whole cluster', 64, /my prod is the folder of the whole cluster/],
  ['other address', 69, /m2 at 10\.0\.0\.2, which is not an address of this machine/],
  ['unknown name', 69, /can't resolve unknown\.invalid/],
  ['incomplete copy', 66, /copy lacks cluster-key/],
  ['mixed copy', 65, /etcd\.pem was not signed by the authority/],
  ['edited address', 65, /is for IP Address:10\.0\.0\.1, DNS:holdfast, not for 10\.0\.0\.9/],
  ['no keys', 66, /lacks the current API keys/],
  ['exported setting', 65, /etcd\.env: systemd would misread line \d+/],
  ["Debian's etcd", 69, /port 2379 is in use.*disable --now etcd/],
  ['port of the metrics', 69, /port 2381 is in use/],
  ['old data', 69, /holdfast-etcd has the data of an earlier installation/],
  ['made by hand', 65, /has holdfast\.env of an installation that holdfast cluster did not make/],
];

test.skipIf(sandboxMissing)(
  'install checks first, can be resumed, and then replaces only certificates',
  async () => {
    const steps = await runCase<Record<Step, Outcome>>('installation', 'leader');
    const ended = (code: number, output: RegExp) => ({ code, output: expect.stringMatching(output) });
    for (const [step, code, output] of BEFORE_ANY_CHANGE) {
      const { users, systemctl, files, ...rest } = steps[step];
      expect.soft(rest, step).toEqual(ended(code, output));
      expect.soft([users.includes('holdfast'), systemctl, files], step).toEqual([false, '', {}]);
    }
    expect(steps.interrupted).toMatchObject(ended(69, /run this command again: no bus/));
    expect(steps['other cluster meanwhile']).toEqual({ ...steps.interrupted, ...ended(65, /unfinished/) });

    expect(steps['wrong setting']).toMatchObject(ended(69, /holdfast\.service does not stay up/));

    const { resumed, renewed } = steps;
    expect(resumed).toMatchObject(
      ended(0, /^Installed m1.*expire on 20\d\d-.*other users may be able to read it/s),
    );
    expect(resumed.systemctl).toMatch(/^(enable --now \S+holdfast-etcd\.service \S+holdfast\.service\n)+$/);
    expect(resumed.files['holdfast.env'].text).toMatch(/^(HOLDFAST_\w+=[\w./:-]+\n)+$/);
    const [, uid] = /^holdfast:.:(\d+)/m.exec(resumed.users)!;
    const { 'etcd-joined': joined, ...copied } = resumed.files;
    expect(joined).toBeDefined();
    expect(Object.values(copied).map(({ access }) => access)).toEqual(Array(9).fill(`${uid} 600`));
    expect(steps['same certificates']).toEqual({
      ...resumed,
      ...ended(0, /^m1 already has these certificates/),
    });
    expect(steps['other cluster']).toEqual({ ...resumed, ...ended(65, /belongs to another cluster/) });
    expect(steps['other machine']).toEqual({ ...resumed, ...ended(65, /this machine is m1 at 10\.0\.0\.1/) });

    const { 'cluster-key': _, ...kept } = resumed.files;
    const newPem = (name: string) => ({
      access: `${uid} 600`,
      text: expect.toSatisfy((text) => text !== kept[name].text),
    });
    expect(renewed.files).toEqual({
      ...kept,
      'keys.yaml': { access: `${uid} 600`, text: 'keys: []\n' },
      'holdfast.env': { access: `${uid} 600`, text: `${kept['holdfast.env'].text}HOLDFAST_WORKERS=2\n` },
      'server.pem': newPem('server.pem'),
      'etcd.pem': newPem('etcd.pem'),
    });
    expect(renewed).toMatchObject({
      ...ended(0, /^Replaced the certificates/),
      systemctl: resumed.systemctl,
    });
    expect(steps['older copy']).toEqual({ ...renewed, ...ended(65, /copy is older than the files/) });
    expect(steps.stopped).toMatchObject(ended(0, /holdfast\.service is not running/));
  },
);

test.skipIf(sandboxMissing)(
  'etcd admits only its members, shows its metrics, and a renewal under load causes no error',
  async () => {
    const { processes, admitted, metricsPort, unchanged, load } = await runCase<Report<'renewal'>>(
      'renewal',
      'leader',
    );
    expect(processes).toEqual(['10.0.0.1:7420', '10.0.0.2:7420', '10.0.0.3:7420']);
    expect(admitted).toEqual(['2379 member', '2380 member']);
    expect(metricsPort).toEqual({ hasLeader: true, keysStatus: 404 });
    expect(unchanged).toEqual([]);
    expect(load.errors).toEqual([]);
    expect(load.calls).toBeGreaterThan(3);
  },
);
