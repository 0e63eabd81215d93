/**
 * Packs answers into messages for the front (LaneAnswers). A message leaves when its buffer of the
 * pool is full, because a larger one would have to be allocated and cloned.
 */
import { AnswerBytes } from '../../protocol/binary/response.ts';
import type { Buffers } from '../channel/buffers.ts';
import { GROUP_HEAD_BYTES, type LaneMessage } from '../channel/messages.ts';

interface MessagesHost {
  emit(message: LaneMessage): void;
  readonly buffers: Buffers;
}

export class AnswerMessages {
  private readonly host: MessagesHost;
  private open: AnswerBytes | undefined;
  /** Offset of the last group of the open message. */
  private groupAt = 0;

  constructor(host: MessagesHost) {
    this.host = host;
  }

  /** Copies whole answers. Those of one connection share a group if they are added one after the other. */
  add(connection: number, answers: Uint8Array): void {
    const bytes = GROUP_HEAD_BYTES + answers.length;
    if (this.open !== undefined && this.open.length + bytes > this.open.bytes.length) this.flush();
    const open = (this.open ??= new AnswerBytes(this.host.buffers.take(bytes)));
    if (open.length === 0 || open.view.getUint32(this.groupAt, true) !== connection) {
      this.groupAt = open.length;
      open.view.setUint32(this.groupAt, connection, true);
      open.length += GROUP_HEAD_BYTES;
    }
    open.bytes.set(answers, open.length);
    open.length += answers.length;
    open.view.setUint32(this.groupAt + 4, open.length - this.groupAt - GROUP_HEAD_BYTES, true);
  }

  flush(): void {
    const { open } = this;
    if (open === undefined) return;
    this.open = undefined;
    this.host.emit({ kind: 'answers', buffer: open.bytes.buffer, length: open.length });
  }
}
