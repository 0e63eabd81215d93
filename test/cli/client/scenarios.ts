/** Scripts that must give the same output whether `$RUN` is empty or `holdfast run … --`. */
import { describe, it } from 'vitest';
import { HAS_PROC } from '../../../src/cli/client/run/process-table.ts';
import type { Started } from './started.ts';
import type { Workspace } from './workspace.ts';

type Scenario = readonly [name: string, script: string, output: RegExp];

/** Records the signals that it gets. Its worker records that it was hit, too. */
const MASTER = `
for name in HUP USR1 ALRM; do trap "echo $name >>got" $name; done
trap 'echo USR2 >>got; exit 4' USR2
sh -c 'trap "echo worker >>got" HUP; trap "" USR1; echo up >worker; await got USR2' &
await worker up; echo up >master.ready
while [ -d bin ]; do sleep 0.02 & wait $!; done`;

const SCENARIOS: readonly Scenario[] = [
  [
    'arguments',
    String.raw`$RUN printf '%s|' "$(printf 'caf\351')" "it's" '' '\0101 $x' --ttl`,
    /^café\|it's\|\|\\0101 \$x\|--ttl\|$/,
  ],
  [
    'the environment',
    String.raw`env -i z=1 'a.b=c=d' 'BASH_FUNC_f%%=() { :; }' IFS=x PWD=/nowhere "L=$(printf 'caf\351')" E0= \
      PATH="$PATH" HOLDFAST_URL="$HOLDFAST_URL" $RUN env | grep -Eav '^(PATH|HOLDFAST_(URL|LOCK|FENCING_TOKEN|RUN_OWNER))='`,
    /^z=1\na\.b=c=d\nBASH_FUNC_f%%=\(\) { :; }\nIFS=x\nPWD=\/nowhere\nL=café\nE0=\n$/,
  ],
  [
    'file descriptors, with both ends of a pipe',
    // An import of node:tls makes another thread open the file of certificates, which must not pass for the caller's.
    String.raw`node -p 'tls.rootCertificates.join("\n").concat("\n").repeat(20)' >ca.pem
    export NODE_EXTRA_CA_CERTS=ca.pem
    echo sesame >secret
    : | { exec 4<&0 5>/dev/stdin; $RUN sh -c 'ls -U /proc/$$/fd; cat <&3' 3<secret 7</dev/null 9>log; true; } | cat`,
    // The process that started the tests may have left more file descriptors open.
    /^0\n1\n2\n3\n4\n5\n7\n9\n(\d+\n)*sesame\n$/,
  ],
  [
    'a working directory that was deleted',
    `mkdir gone; cd gone; rmdir ../gone; $RUN sh -c 'exit 3' 2>/dev/null; echo $?`,
    /^3\n$/,
  ],
  [
    'ignored signals and limits',
    `trap '' HUP PIPE; ulimit -S -n 200; $RUN sh -c 'kill -HUP $$; kill -PIPE $$; ulimit -S -n; grep SigIgn /proc/self/status'`,
    /^200\nSigIgn:\s+0+1001\n$/,
  ],
  [
    'a hangup under nohup',
    `nohup $RUN sh -c 'echo up >job; await sent yes; echo survived' </dev/null & await job up
    trap '' HUP; kill -HUP $! 0; echo yes >sent; wait $!; echo $?`,
    /^survived\n0\n$/,
  ],
  [
    'exit codes and signals, also real-time ones',
    `for how in 'exit 130' 'kill -KILL $$' 'kill -40 $$'; do { $RUN sh -c "$how"; } 2>/dev/null; echo $?; done`,
    /^130\n137\n168\n$/,
  ],
  [
    'signals to the command alone, and to the process group',
    `trap : USR1; $RUN ./master 2>/dev/null & await master.ready up
    kill -HUP $!; await got HUP; kill -USR1 0; await got USR1; kill -ALRM $!; await got ALRM; kill -USR2 $!
    wait $!; echo $?; cat got`,
    /^4\nHUP\nUSR1\nALRM\nUSR2\n$/,
  ],
  [
    'a reader that stops early',
    `{ $RUN sh -c 'await reader gone; exit 3' 2>&1; echo $? >>codes; $RUN cat /dev/zero; echo $? >>codes; } |
      { exec <&-; echo gone >reader; }; cat codes`,
    /^3\n141\n$/,
  ],
  [
    'a command that closes its pipes',
    `{ cat /dev/zero; echo writer >>ends; } | $RUN sh -c 'exec <&- >&-; await ends writer; await ends reader' |
      { cat; echo reader >>ends; }; sort ends`,
    /^reader\nwriter\n$/,
  ],
  [
    'pipes that block, during the command and after it',
    `flags='grep -h flags /proc/self/fdinfo/1 /proc/self/fdinfo/2'; { { $RUN $flags; $flags; } | cat; } 2>&1 | cat`,
    /^(flags:\s+01\n){4}$/,
  ],
];

/**
 * Adds a test for each scenario. They read /proc, and some hold only on Linux.
 *
 * @param start runs the script ./scenario
 */
export function testScenarios(
  newWorkspace: () => Workspace,
  start: (workspace: Workspace, variables: Record<string, string>) => Started,
): void {
  const outputOf = async (script: string, RUN: string): Promise<string> => {
    const workspace = newWorkspace();
    workspace.script('master', MASTER);
    workspace.script('scenario', `{\n${script}\n} >output 2>&1`);
    await start(workspace, { RUN }).exited;
    return workspace.read('output');
  };
  describe.skipIf(!HAS_PROC)('a command behaves the same with and without holdfast run', () => {
    it.concurrent.for(SCENARIOS)('%s', async ([name, script, output], { expect }) => {
      const run = `holdfast run ${name.replaceAll(/\W/g, '-')} --`;
      const [bare, locked] = await Promise.all([outputOf(script, ''), outputOf(script, run)]);
      expect(bare).toMatch(output);
      expect(locked).toBe(bare);
    });
  });
}
