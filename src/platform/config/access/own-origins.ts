/**
 * The origins of the console when somebody opens it on this machine, or through a tunnel to
 * it. They are never taken from the Host header: a strange page can give itself that name.
 */
export function ownOrigins(port: number, isTls: boolean): string[] {
  const scheme = isTls ? 'https' : 'http';
  return ['127.0.0.1', 'localhost', '[::1]'].map((host) => new URL(`${scheme}://${host}:${port}`).origin);
}
