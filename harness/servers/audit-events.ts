/** Converts between JSON events and the form in which the audit thread passes them on. */
import type { ChainedEvent } from '../copying-chain.ts';
import type { AuditEvent } from '../../src/audit/event.ts';

export function chained(event: AuditEvent, text = JSON.stringify(event)): ChainedEvent {
  const { slot, namespace, lock } = event;
  const bytes = Buffer.from(text);
  const entry = Buffer.from(
    lock === undefined ? '' : namespace === undefined ? lock : `${namespace}\0${lock}`,
  );
  return { slot, bytes, from: 0, to: bytes.length, entry, keyAt: 0, keyLength: entry.length };
}

export function textOf({ bytes, from, to }: ChainedEvent): string {
  return bytes.toString('utf8', from, to);
}

export function eventOf(event: ChainedEvent): AuditEvent {
  return JSON.parse(textOf(event)) as AuditEvent;
}
