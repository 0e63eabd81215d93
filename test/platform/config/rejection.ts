import { expect } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';

/** Expects `read` to throw a ConfigError with a message of one line, and returns the message. */
export function rejection(read: () => unknown): string {
  try {
    read();
  } catch (error) {
    expect(error).toBeInstanceOf(ConfigError);
    expect((error as Error).message).not.toMatch(/[\r\n\u2028]/);
    return (error as Error).message;
  }
  throw new Error('was accepted');
}
