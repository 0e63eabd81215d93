/** `holdfast cluster install` on one machine, in the situations that an operator meets. */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { addressOf } from './hosts.ts';
import { systemOf } from './machine-system.ts';
import { shellOn } from './machines.ts';
import { attempt, type Ended, hostsFor } from './operator.ts';

const INSTALL = "holdfast cluster install 'my prod/m1'";
const fake = (program: string, script: string): string =>
  `mkdir fake; mount -t tmpfs tmpfs fake; cp -a /usr/local/sbin/. fake; mount --move fake /usr/local/sbin; rmdir fake
  rm /usr/local/sbin/${program}; printf '#!/bin/sh\\n%s\\n' '${script}' > /usr/local/sbin/${program}; chmod +x /usr/local/sbin/${program}`;
const hidden = (folder: string): string => `mount -t tmpfs tmpfs ${folder}`;
const changed = (script: string): string =>
  `rm -rf copy; cp -r 'my prod/m1' copy; ${script}; holdfast cluster install copy`;
const listening = (port: number): string =>
  `node -e "net.createServer().listen(${port}, () => child_process.spawn('sh', ['-c', process.argv[1]], { stdio: 'inherit' }).on('exit', process.exit))" "${INSTALL}"`;

/** In this order, on the same machine. Each script's mounts end with it. */
const STEPS = {
  'old etcd': `${fake('etcd', 'echo etcd Version: 3.5.16')}; ${INSTALL}`,
  'broken etcd': `${fake('etcd', 'exit 3')}; ${INSTALL}`,
  'no root': `setpriv --reuid=65534 --inh-caps=+dac_read_search --ambient-caps=+dac_read_search ${INSTALL}`,
  'no systemd': `${hidden('/run/systemd')}; ${INSTALL}`,
  'not unpacked': `program=$(realpath /opt/holdfast/dist/cli/main.js); mv /opt/holdfast{,.away}; trap 'mv /opt/holdfast{.away,}' EXIT
    "$program" cluster install 'my prod/m1'`,
  'whole cluster': "holdfast cluster install 'my prod'",
  'other address': "holdfast cluster install 'my prod/m2'",
  'unknown name': "holdfast cluster install 'my prod/m3'",
  'incomplete copy': changed('rm copy/cluster-key'),
  'mixed copy': changed('cp other/m1/etcd.pem copy'),
  'edited address': changed(`sed -i 's/^ADDRESS=.*/ADDRESS=10.0.0.9/' copy/etcd.env`),
  'no keys': changed('rm copy/keys.yaml'),
  'exported setting': changed('echo export ETCD_METRICS=basic >> copy/etcd.env'),
  "Debian's etcd": listening(2379),
  'port of the metrics': listening(2381),
  'old data': `mkdir -p /var/lib/holdfast-etcd/member; trap 'rm -r /var/lib/holdfast-etcd' EXIT; ${INSTALL}`,
  'made by hand': `mkdir /etc/holdfast; touch /etc/holdfast/holdfast.env; trap 'rm -r /etc/holdfast' EXIT; ${INSTALL}`,
  interrupted: `mkdir -p /var/lib/holdfast-etcd/lost+found; ${fake('systemctl', 'echo no bus >&2; exit 1')}; ${INSTALL}`,
  'other cluster meanwhile': 'holdfast cluster install other/m1',
  'wrong setting': `echo HOLDFAST_WORKERS=many >> /etc/holdfast/holdfast.env; ${INSTALL}`,
  resumed: `rm /etc/holdfast/{etcd-ca.crt,holdfast.env}; ${changed('chmod -R a+rwX copy; chown -R 65534 copy')}`,
  'other cluster': 'holdfast cluster install other/m1',
  'other machine': "holdfast cluster install 'my prod/m2'",
  'same certificates': INSTALL,
  renewed: `echo 'keys: []' > /etc/holdfast/keys.yaml; echo HOLDFAST_WORKERS=2 >> /etc/holdfast/holdfast.env
    rm /etc/holdfast/cluster-key; holdfast cluster renew 'my prod' >/dev/null; ${INSTALL}`,
  'older copy': 'holdfast cluster install copy',
  stopped: `${fake('systemctl', 'exit 3')}; ${INSTALL}`,
} as const;

export type Step = keyof typeof STEPS;

export interface Outcome extends Ended {
  /** Afterwards: the lines of /etc/passwd, the calls of systemctl that change something, and the files of /etc/holdfast. */
  readonly users: string;
  readonly systemctl: string;
  readonly files: Record<string, { readonly access: string; readonly text: string }>;
}

export async function runInstallation(): Promise<Record<Step, Outcome>> {
  const hosts = await hostsFor([1]);
  const machines = `m1=${addressOf(1)} m2=${addressOf(2)} m3=unknown.invalid`;
  await shellOn(
    hosts,
    1,
    `touch /etc/systemctl.log; for out in 'my prod' other; do holdfast cluster create ${machines} --out "$out"; done`,
  );
  // As Windows saves "Unicode".
  const settings = 'my prod/m1/holdfast.env';
  writeFileSync(settings, `\ufeff${readFileSync(settings, 'utf8').replaceAll('\n', '\r\n')}`, 'utf16le');
  const outcomes: Record<string, Outcome> = {};
  for (const [step, script] of Object.entries(STEPS)) {
    const ended = await attempt(hosts, 1, script);
    const etc = (name: string): string => readFileSync(`${systemOf(1)}/etc/${name}`, 'utf8');
    outcomes[step] = {
      ...ended,
      users: etc('passwd'),
      systemctl: etc('systemctl.log').replaceAll(/^show .*\n/gm, ''),
      files: installedFiles(),
    };
  }
  return outcomes;
}

function installedFiles(): Outcome['files'] {
  const folder = `${systemOf(1)}/etc/holdfast`;
  const names = statSync(folder, { throwIfNoEntry: false }) === undefined ? [] : readdirSync(folder);
  return Object.fromEntries(
    names.map((name) => {
      const { uid, mode } = statSync(`${folder}/${name}`);
      return [
        name,
        { access: `${uid} ${(mode & 0o777).toString(8)}`, text: readFileSync(`${folder}/${name}`, 'utf8') },
      ];
    }),
  );
}
