/**
 * To a test, a service looks like a server of its own. It is an API key with a namespace, behind a relay.
 *
 * A reset gives the key a new namespace. That empties the service at once, even of lock delays and records of
 * firings, while an application that outlives its test keeps the URL and the key. What the old namespace has is left
 * to expire.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { TestServer } from '../../main.ts';
import { checkKeysFile, makeKey } from '../../platform/config/access/keys.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Relay } from './relay.ts';

/** How long `expire` waits for a holder, such as an application that campaigns again after a reset. */
const HOLDER_WAIT_MS = 2_000;
const HOLDER_POLL_MS = 10;

interface Service {
  readonly relay: Relay;
  readonly key: { readonly id: string; readonly hash: string };
  namespace: string;
}

export class Services {
  private readonly server: TestServer;
  private readonly opened = new Map<number, Service>();
  private lastNumber = 0;
  private lastNamespace = 0;

  constructor(server: TestServer) {
    this.server = server;
  }

  async open(): Promise<{ service: number; url: string; apiKey: string }> {
    if (this.opened.size >= LIMITS.keysMax)
      throw new Error(`${LIMITS.keysMax} services are open already; close those of finished tests`);
    const relay = new Relay(Number(new URL(this.server.url).port));
    const url = await relay.listen();
    const { key: apiKey, ...key } = makeKey();
    this.opened.set(++this.lastNumber, { relay, key, namespace: this.newNamespace() });
    this.publishKeys();
    return { service: this.lastNumber, url, apiKey };
  }

  count(number: number, name: string): ReturnType<TestServer['count']> {
    return this.server.count(this.find(number).namespace, name);
  }

  async expire(number: number, name: string): Promise<void> {
    const { namespace } = this.find(number);
    const giveUpAt = performance.now() + HOLDER_WAIT_MS;
    while ((await this.server.expire(namespace, name)) === 0) {
      if (performance.now() > giveUpAt)
        throw new Error(`cannot expire ${JSON.stringify(name)}: nobody holds that lock`);
      await sleep(HOLDER_POLL_MS);
    }
  }

  startOutage(number: number): void {
    this.find(number).relay.startOutage();
  }

  endOutage(number: number): void {
    this.find(number).relay.endOutage();
  }

  /** The clients reconnect, and find that their locks are lost. */
  async reset(number: number): Promise<void> {
    const service = this.find(number);
    service.namespace = this.newNamespace();
    this.publishKeys();
    await service.relay.cutPassed();
    service.relay.endOutage();
  }

  close(number: number): void {
    this.find(number).relay.close();
    this.opened.delete(number);
    this.publishKeys();
  }

  private find(number: number): Service {
    const service = this.opened.get(number);
    if (service === undefined) throw new Error(`service ${number} is not open; its test may have ended`);
    return service;
  }

  private newNamespace(): string {
    return `test-${++this.lastNamespace}`;
  }

  private publishKeys(): void {
    const keys = Array.from(this.opened.values(), ({ key, namespace }) => ({
      ...key,
      namespace,
      principal: 'test',
      rights: ['admin'],
    }));
    this.server.replaceCallers(checkKeysFile({ keys }, 'the keys of the test server'));
  }
}
