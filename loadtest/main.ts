/** `npm run load`. Unlike `holdfast load`, it has a default address, and waits for a server that is starting. */
import { runCommand } from './commands/ending.ts';
import { runLoad } from './commands/load.ts';
import { readFlags } from './options.ts';

await runCommand('load', () => runLoad(readFlags(process.argv.slice(2))));
