/** Holds the copies of frames. A new buffer for each frame could only be freed by a full garbage collection. */
const CHUNK_BYTES = 256 * 1024;
const SPARE_CHUNKS_MAX = 64;

export class Chunk {
  private static readonly spare: Chunk[] = [];
  private static current = new Chunk(0);
  private readonly bytes: Uint8Array;
  private used = 0;
  private frames = 0;

  private constructor(size: number) {
    this.bytes = new Uint8Array(size);
  }

  static withRoomFor(size: number): Chunk {
    if (size > CHUNK_BYTES) return new Chunk(size);
    const { used, bytes } = Chunk.current;
    if (used + size > bytes.length) Chunk.current = Chunk.spare.pop() ?? new Chunk(CHUNK_BYTES);
    return Chunk.current;
  }

  copy(frame: Uint8Array): Uint8Array {
    this.bytes.set(frame, this.used);
    this.frames++;
    return this.bytes.subarray(this.used, (this.used += frame.length));
  }

  free(): void {
    if (--this.frames > 0) return;
    this.used = 0;
    const isSpare = this !== Chunk.current && this.bytes.length === CHUNK_BYTES;
    if (isSpare && Chunk.spare.length < SPARE_CHUNKS_MAX) Chunk.spare.push(this);
  }
}
