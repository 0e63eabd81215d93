/** Gives `holdfast cluster backup` and `restore` the settings of the installed service, in place of the caller's. */
import { environmentOf, findUnit } from '../doctor/unit.ts';
import { CommandError, Exit } from '../exit.ts';
import { checkSystem } from './system.ts';

/** It also changes the working directory, so resolve the caller's paths first. @throws CommandError */
export async function useServiceSettings(): Promise<void> {
  checkSystem();
  const unit = await findUnit();
  if (unit === undefined)
    throw new CommandError(
      Exit.noInput,
      'Holdfast is not installed as a service here. Run this on a machine of the cluster, or use holdfast shards',
    );
  const isSetting = (name: string): boolean => name.startsWith('HOLDFAST_');
  for (const name of Object.keys(process.env).filter(isSetting)) delete process.env[name];
  for (const [name, value] of Object.entries(environmentOf(unit)))
    if (isSetting(name)) process.env[name] = value;
  process.chdir(unit.folder);
}
