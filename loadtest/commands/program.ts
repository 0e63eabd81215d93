/** `holdfast load` and `holdfast slo`. tools/bundle-loadtest.js bundles them, and src/cli/main.ts loads them on demand. */
import type { Command } from 'commander';
import { addLoadFlags, type LoadFlags } from '../flags.ts';
import { addSloFlags, type SloFlags } from '../slo/flags.ts';
import { runCommand } from './ending.ts';

export async function addLoadCommands(program: Command): Promise<void> {
  const load = program.command('load');
  // The list of workloads needs the YAML parser, which the general help should not wait for.
  if (process.argv.includes('load')) load.addHelpText('after', (await import('../options.ts')).workloadsHelp);
  addLoadFlags(load).action((flags: LoadFlags) =>
    runCommand('holdfast', async () => {
      const [{ runLoad }, { withAddress }] = await Promise.all([
        import('./load.ts'),
        import('./precautions.ts'),
      ]);
      return flags.merge ? runLoad(flags) : runLoad(withAddress(flags), true);
    }),
  );
  addSloFlags(program.command('slo')).action((flags: SloFlags) =>
    runCommand('holdfast', async () => (await import('./slo.ts')).runSlo(flags)),
  );
}
