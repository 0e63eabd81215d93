/** Queries on parsed Kubernetes manifests. */

export const find = (manifests: readonly any[], kind: string, name: string): any =>
  manifests.find((one) => one.kind === kind && one.metadata.name === name);

export const podsOf = (manifests: readonly any[]): any[] =>
  manifests.filter(({ kind }) => kind === 'Deployment' || kind === 'StatefulSet');

export const matches = (selector: Record<string, string>, labels: Record<string, string>): boolean =>
  Object.entries(selector).every(([name, value]) => labels[name] === value);

/** The environment that Kubernetes gives the container, with the addresses of one pod. */
export function environmentOf(
  container: any,
  pod: Record<string, string>,
  secrets: Readonly<Record<string, Readonly<Record<string, string>>>> = {},
): Record<string, string> {
  const environment: Record<string, string> = {};
  for (const { name, value, valueFrom } of container.env) {
    environment[name] =
      value?.replaceAll(/\$\((\w+)\)/g, (_: string, other: string) => environment[other]) ??
      secrets[valueFrom.secretKeyRef?.name]?.[valueFrom.secretKeyRef.key] ??
      pod[valueFrom.fieldRef.fieldPath];
  }
  return environment;
}

/** Returns the names of the workloads in the policy's namespace that may connect to the named port. */
export function podsAdmittedBy(policy: any, manifests: readonly any[], port: string): string[] {
  const selectors = policy.spec.ingress
    .filter(({ ports }: any) => ports.some((one: any) => one.port === port))
    .flatMap(({ from }: any) => from.flatMap(({ podSelector }: any) => podSelector ?? []));
  const isAdmitted = (labels: Record<string, string>): boolean =>
    selectors.some(
      ({ matchLabels = {}, matchExpressions = [] }: any) =>
        matches(matchLabels, labels) &&
        matchExpressions.every(
          ({ key, operator, values }: any) => operator === 'In' && values.includes(labels[key]),
        ),
    );
  return podsOf(manifests)
    .filter(({ spec }) => isAdmitted(spec.template.metadata.labels))
    .map(({ metadata }) => metadata.name);
}
