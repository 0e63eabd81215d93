/** The types that the benchmark needs from node-zookeeper-client, which ships none. */
declare module 'node-zookeeper-client' {
  export interface Client {
    connect(): void;
    close(): void;
    once(event: 'connected', listener: () => void): this;
    /** `done` receives the path, including the sequence number of a sequential node. */
    create(path: string, data: Buffer, mode: number, done: (error: Error | null, path: string) => void): void;
    getChildren(path: string, done: (error: Error | null, names: string[]) => void): void;
    /** @param version −1 matches any version */
    remove(path: string, version: number, done: (error: Error | null) => void): void;
  }
  interface Package {
    readonly CreateMode: { readonly PERSISTENT: number; readonly EPHEMERAL_SEQUENTIAL: number };
    createClient(servers: string, options: { readonly sessionTimeout: number }): Client;
  }
  const zookeeper: Package;
  export default zookeeper;
}
