/**
 * The console's origins when it is opened on this machine or through a tunnel. They are never derived from
 * the Host header, which a hostile page can control through DNS rebinding.
 */
export function ownOrigins(port: number, isTls: boolean): string[] {
  const scheme = isTls ? 'https' : 'http';
  return ['127.0.0.1', 'localhost', '[::1]'].map((host) => new URL(`${scheme}://${host}:${port}`).origin);
}
