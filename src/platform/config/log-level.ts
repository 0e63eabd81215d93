/** The levels of log lines, from the least to the most severe. Commands import them without loading the logger. */
export const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'fatal'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];
