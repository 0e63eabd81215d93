/**
 * Wraps a function that reads a secret, so that a half-written renewal leaves the previous secret in use.
 * watcher.ts logs and counts the cause.
 *
 * @param check throws if the secret is unusable. Until one has passed, the secret is returned as it is, and the
 * system that receives it decides.
 */
export function lastUsable<Secret>(read: () => Secret, check?: (secret: Secret) => void): () => Secret {
  let usable: Secret | undefined;
  return () => {
    let current: Secret | undefined;
    try {
      current = read();
      check?.(current);
      return (usable = current);
    } catch (error) {
      const fallback = usable ?? current;
      if (fallback === undefined) throw error;
      return fallback;
    }
  };
}
