/**
 * Declares the numeric options of an acquire. JSON parsing, binary requests, op records, forwards and
 * the OpenAPI schemas are all derived from this table. In an `Op`, an option that was not given is 0.
 *
 * To add an option, append it here, and add it to `Op` (platform/op.ts) and to the client
 * (client/acquire-options.ts). test/api/acquire-options.compute.test.ts then sends it through every path, and
 * names the one that drops it.
 */
import { LIMITS } from '../platform/limits.ts';
import { Mode, MODE_NAMES, type Op, type OptionName } from '../platform/op.ts';

interface Declaration {
  readonly min: number;
  readonly max: number;
  /** The value that applies if the option is not given, for the OpenAPI document. */
  readonly default?: number;
  /** If set, JSON has `names[value]` instead of the number. */
  readonly names?: readonly string[];
  readonly isSemaphoreOnly?: true;
  readonly isNotInBatches?: true;
  /** Whether the journal and checkpoints store it with the claim. */
  readonly isStored: boolean;
  readonly description: string;
}

export interface AcquireOption extends Declaration {
  readonly name: OptionName;
}

/** In their order on the wire (binary/options.ts), so a new option goes last. */
const DECLARATIONS: Readonly<Record<OptionName, Declaration>> = {
  mode: {
    min: Mode.exclusive,
    max: Mode.semaphore,
    default: Mode.exclusive,
    names: MODE_NAMES,
    isStored: true,
    description: 'exclusive allows one holder, shared any number, and semaphore up to limit',
  },
  limit: {
    min: 1,
    max: LIMITS.holdersMax,
    isSemaphoreOnly: true,
    isStored: true,
    description:
      'The number of permits of the semaphore. Required in the mode semaphore, not allowed in other modes',
  },
  waitMs: {
    min: 0,
    max: LIMITS.waitMsMax,
    default: 0,
    isNotInBatches: true,
    isStored: false,
    description: 'How long to wait for the lock; 0 means do not wait. Not allowed in batches',
  },
  lockDelayMs: {
    min: 0,
    max: LIMITS.lockDelayMsMax,
    default: 0,
    isStored: true,
    description: 'How long the lock stays unavailable after the claim ends without a release',
  },
  permits: {
    min: 1,
    max: LIMITS.holdersMax,
    isSemaphoreOnly: true,
    isStored: true,
    description: 'How many permits the claim takes, at most limit. Default 1. Only in the mode semaphore',
  },
};

export const ACQUIRE_OPTIONS: readonly AcquireOption[] = (Object.keys(DECLARATIONS) as OptionName[]).map(
  (name) => ({ name, ...DECLARATIONS[name] }),
);

export const OPTIONS_BY_NAME: ReadonlyMap<string, AcquireOption> = new Map(
  ACQUIRE_OPTIONS.map((option) => [option.name, option]),
);

/**
 * Whether all options are in range. Looking them up by name takes longer than parsing the rest of a
 * request, so this repeats the declarations. A test compares the two.
 */
function isInRange(op: Op): boolean {
  return (
    op.mode <= DECLARATIONS.mode.max &&
    op.limit <= DECLARATIONS.limit.max &&
    op.waitMs <= DECLARATIONS.waitMs.max &&
    op.lockDelayMs <= DECLARATIONS.lockDelayMs.max &&
    op.permits <= DECLARATIONS.permits.max
  );
}

/** Returns '', or an error message for the first option whose value is out of range. */
export function checkOptionRanges(op: Op): string {
  if (isInRange(op)) return '';
  for (const { name, min, max, names } of ACQUIRE_OPTIONS) {
    const value = op[name];
    if (value === 0 || (value >= min && value <= max)) continue;
    if (names) return `the ${name} must be one of ${names.map((one, i) => `${i} (${one})`).join(', ')}`;
    return `${name} must be ${value > max ? `at most ${max}` : `at least ${min}`}, not ${value}`;
  }
  return '';
}

/** Checks the rules between options. Returns the option at fault and an error message, if there is one. */
export function findOptionConflict(op: Op): { name: OptionName; detail: string } | undefined {
  if (!op.hasOptions) return undefined;
  if (op.mode === Mode.semaphore) {
    if (op.limit === 0)
      return { name: 'limit', detail: `missing: the limit of a semaphore, from 1 to ${LIMITS.holdersMax}` };
    if (op.permits <= op.limit) return undefined;
    return { name: 'permits', detail: `permits must be at most the limit of ${op.limit}, not ${op.permits}` };
  }
  if ((op.limit | op.permits) === 0) return undefined;
  const { name } = ACQUIRE_OPTIONS.find((option) => option.isSemaphoreOnly && op[option.name] !== 0)!;
  return { name, detail: `only a semaphore can have ${name}` };
}

/** Call after validation. `permits: 1` is the default. */
export function dropDefaultPermits(op: Op): void {
  if (op.permits === 1) op.permits = 0;
}
