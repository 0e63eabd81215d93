/** How autocannon gets its API key. */
import { Option } from 'commander';

export function apiKeyOption(): Option {
  return new Option('--api-key <key>', 'API key, unless the URL has one as its password').env(
    'HOLDFAST_API_KEY',
  );
}

/** Returns the URL with the key as its password. */
export function withApiKey(url: string, apiKey = ''): string {
  const parsed = new URL(url);
  if (parsed.password !== '' || apiKey === '') return url;
  parsed.password = encodeURIComponent(apiKey.trim());
  return parsed.href;
}
