/** The commands that the test server's parent sends, one JSON object per line. `--help` describes them. */
import * as z from 'zod';
import type { Services } from './services.ts';

const id = z.number().optional();
const service = z.int();
const commandSchema = z.discriminatedUnion('command', [
  z.strictObject({ id, command: z.literal('open') }),
  z.strictObject({ id, command: z.enum(['count', 'expire']), service, name: z.string() }),
  z.strictObject({ id, command: z.enum(['startOutage', 'endOutage', 'reset', 'close']), service }),
]);

/** Never rejects: a failure becomes the response's `error`. */
export async function respondTo(line: string, services: Services): Promise<object> {
  let given: { readonly id?: unknown } | null | undefined;
  try {
    given = JSON.parse(line) as typeof given;
    return { id: given?.id, ...(await run(commandSchema.parse(given), services)) };
  } catch (error) {
    return { id: given?.id, error: messageOf(error as Error) };
  }
}

async function run(command: z.output<typeof commandSchema>, services: Services): Promise<object> {
  if (command.command === 'open') return services.open();
  if (command.command === 'count') return services.count(command.service, command.name);
  if ('name' in command) await services.expire(command.service, command.name);
  else await services[command.command](command.service);
  return {};
}

function messageOf(error: Error): string {
  if (error instanceof SyntaxError) return `invalid command: ${error.message}`;
  if (!(error instanceof z.ZodError)) return error.message;
  const [{ path, message }] = error.issues;
  return ['invalid command', ...path, message].join(': ');
}
