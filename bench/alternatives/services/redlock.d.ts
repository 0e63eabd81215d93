/** The types that the benchmarks need from redlock. The package has types, but its exports hide them. */
declare module 'redlock' {
  interface Lock {
    release(): Promise<unknown>;
  }
  interface Settings {
    /** −1 retries forever. */
    readonly retryCount: number;
    readonly automaticExtensionThreshold: number;
  }
  export class ExecutionError extends Error {}
  export default class Redlock {
    constructor(clients: Iterable<unknown>, settings: Settings);
    on(event: 'error', listener: (error: Error) => void): this;
    acquire(resources: readonly string[], durationMs: number): Promise<Lock>;
  }
}
