/** The API key or access token of a client. No message here may contain it. */
import { badRequest, UnavailableError } from '../errors.ts';

/**
 * An API key or an access token, or a function that returns the current one. The client
 * calls the function for each WebSocket and each HTTP request, so the function should
 * cache its token.
 */
export type ApiKey = string | (() => string | Promise<string>);

/** Validates the option `apiKey`. An empty string, for example from an empty variable, means no key. */
export function apiKeyOf(given: ApiKey | undefined): ApiKey | undefined {
  return typeof given === 'function' ? given : headerValueOf('apiKey', given ?? '') || undefined;
}

/** Returns the key to send now. A function that fails may work again later, so that error is retryable. */
export async function currentKey(apiKey: ApiKey | undefined): Promise<string | undefined> {
  if (typeof apiKey !== 'function') return apiKeyOf(apiKey) as string | undefined;
  let key: string;
  try {
    key = await apiKey();
  } catch (error) {
    throw new UnavailableError(`The apiKey function failed: ${(error as Error)?.message ?? error}`, error);
  }
  return headerValueOf('the result of the apiKey function', key) || undefined;
}

function headerValueOf(field: string, key: unknown): string {
  if (typeof key !== 'string') throw badRequest(`${field} must be a string, not of type ${typeof key}`);
  // A key that was read from a file ends with a line break.
  const trimmed = key.trim();
  const index = trimmed.search(/[^ -~]/);
  if (index < 0) return trimmed;
  throw badRequest(`${field} can't be sent in a header: character ${index + 1} is not printable ASCII`);
}
