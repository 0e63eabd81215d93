/**
 * Random numbers from a seed. They are the only source of randomness in a
 * simulation, so a seed determines the whole run. The generator is sfc32. `fork`
 * gives each part its own stream, so an additional draw in one part does not change
 * the others.
 */

/** Mixes a string and a number into 32 bits (FNV-1a, then a finalizer). */
function mix(seed: number, label: string): number {
  let hash = 0x811c9dc5 ^ seed;
  for (let i = 0; i < label.length; i++) hash = Math.imul(hash ^ label.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

export class Random {
  private readonly seed: number;
  private a: number;
  private b: number;
  private c: number;
  private counter = 1;

  constructor(seed: number, label = '') {
    this.seed = mix(seed | 0, label);
    this.a = mix(this.seed, 'a');
    this.b = mix(this.seed, 'b');
    this.c = mix(this.seed, 'c');
    for (let i = 0; i < 12; i++) this.draw();
  }

  /** Creates a stream that depends only on the seed and `label`, not on earlier draws. */
  fork(label: string): Random {
    return new Random(this.seed, label);
  }

  /** [0, 1) */
  next(): number {
    return this.draw() / 2 ** 32;
  }

  /** An integer in [0, bound). */
  below(bound: number): number {
    return Math.floor(this.next() * bound);
  }

  /** [low, high) */
  between(low: number, high: number): number {
    return low + this.next() * (high - low);
  }

  /** Returns a value mostly near `typical`, and sometimes many times larger, as real delays are. */
  delay(typical: number): number {
    const u = this.next();
    return typical * (0.5 + u + (u > 0.95 ? 20 * (u - 0.95) * this.next() * 20 : 0));
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  pick<T>(from: readonly T[]): T {
    return from[this.below(from.length)];
  }

  shuffled<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.map(() => left.splice(this.below(left.length), 1)[0]);
  }

  hex(bytes: number): string {
    let text = '';
    for (let i = 0; i < bytes; i++) text += this.below(256).toString(16).padStart(2, '0');
    return text;
  }

  private draw(): number {
    const sum = (((this.a + this.b) | 0) + this.counter) | 0;
    this.counter = (this.counter + 1) | 0;
    this.a = this.b ^ (this.b >>> 9);
    this.b = (this.c + (this.c << 3)) | 0;
    this.c = (this.c << 21) | (this.c >>> 11);
    this.c = (this.c + sum) | 0;
    return sum >>> 0;
  }
}
