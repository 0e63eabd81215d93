/**
 * Makes a library that was linked with glibc 2.38 load on an older glibc, if it needs the newer one only for
 * `__isoc23_strtol` and its siblings. These differ from `strtol` and its siblings only in accepting the prefix `0b`.
 *
 * Three tables of the ELF file say what it imports. No code is changed.
 *
 *   .dynsym          each symbol's name, as an offset into a table of strings
 *   .gnu.version     each symbol's version, as a number
 *   .gnu.version_r   for each library, a list of the versions that are needed, with their numbers and names
 */

const NEWER_VERSION = 'GLIBC_2.38';
const PREFIX = '__isoc23_';
const REPLACEABLE = /^__isoc23_strto(l|ul|ll|ull)$/;

/** The magic number, 64 bits, little-endian: x64 and arm64. */
const ELF_START = '\x7fELF\x02\x01';
const SectionType = { symbols: 11, neededVersions: 0x6ffffffe, symbolVersions: 0x6fffffff } as const;
const SECTION_BYTES = 64;
const SYMBOL_BYTES = 24;
const ANY_VERSION = 1;

/** The offsets of the fields in `Elf64_Ehdr`, `Elf64_Shdr`, `Elf64_Verneed` and `Elf64_Vernaux`. */
const Header = { sections: 40, sectionCount: 60 } as const;
const SectionField = { type: 4, start: 24, bytes: 32, strings: 40 } as const;
const Library = { firstVersion: 8, next: 12 } as const;
const Version = { hash: 0, number: 6, name: 8, next: 12 } as const;

interface Section {
  readonly type: number;
  readonly start: number;
  readonly bytes: number;
  /** The index of the section with its strings. */
  readonly strings: number;
}

/** Returns the path of the library that the dynamic linker's `message` names, if it lacked glibc 2.38. */
export function libraryNeedingNewerGlibc(message: string): string | undefined {
  return /version `GLIBC_2\.38' not found \(required by (.+\.node)\)/.exec(message)?.[1];
}

/**
 * Returns a copy of the library that imports the plain functions.
 *
 * @throws Error if it needs glibc 2.38 for anything else, or is no such library
 */
export function rebindToOlderGlibc(library: Buffer): Buffer {
  if (library.toString('latin1', 0, ELF_START.length) !== ELF_START)
    throw new Error('it is not a 64-bit little-endian ELF file');
  const elf = Buffer.from(library);
  const sections = sectionsOf(elf);
  const sectionOf = (type: number): Section => {
    const found = sections.find((section) => section.type === type);
    if (found === undefined) throw new Error('it has no table of versioned symbols');
    return found;
  };
  const symbols = sectionOf(SectionType.symbols);
  const strings = sections[symbols.strings].start;
  const nameAt = (field: number): string => {
    const start = strings + elf.readUInt32LE(field);
    return elf.toString('latin1', start, elf.indexOf(0, start));
  };
  const isNewer = (version: number): boolean => nameAt(version + Version.name) === NEWER_VERSION;

  const numbers = new Set<number>();
  for (const needed of chain(elf, sectionOf(SectionType.neededVersions).start, Library.next)) {
    const versions = [...chain(elf, needed + elf.readUInt32LE(needed + Library.firstVersion), Version.next)];
    const newer = versions.find(isNewer);
    if (newer === undefined) continue;
    const other = versions.find((version) => version !== newer);
    if (other === undefined) throw new Error(`it needs a library that only ${NEWER_VERSION} has`);
    numbers.add(elf.readUInt16LE(newer + Version.number));
    // The entry stays in its list, but asks for a version that another entry asks for anyway.
    for (const field of [Version.hash, Version.name])
      elf.writeUInt32LE(elf.readUInt32LE(other + field), newer + field);
  }

  const symbolVersions = sectionOf(SectionType.symbolVersions).start;
  for (let index = 0; index < symbols.bytes / SYMBOL_BYTES; index++) {
    const version = symbolVersions + 2 * index;
    if (!numbers.has(elf.readUInt16LE(version))) continue;
    const symbol = symbols.start + index * SYMBOL_BYTES;
    if (!REPLACEABLE.test(nameAt(symbol))) throw new Error(`it needs ${nameAt(symbol)} of ${NEWER_VERSION}`);
    // The plain name is the end of the same string.
    elf.writeUInt32LE(elf.readUInt32LE(symbol) + PREFIX.length, symbol);
    elf.writeUInt16LE(ANY_VERSION, version);
  }
  return elf;
}

function sectionsOf(elf: Buffer): Section[] {
  const u64 = (at: number): number => Number(elf.readBigUInt64LE(at));
  return Array.from({ length: elf.readUInt16LE(Header.sectionCount) }, (_, index) => {
    const at = u64(Header.sections) + index * SECTION_BYTES;
    return {
      type: elf.readUInt32LE(at + SectionField.type),
      start: u64(at + SectionField.start),
      bytes: u64(at + SectionField.bytes),
      strings: elf.readUInt32LE(at + SectionField.strings),
    };
  });
}

/** Yields the offsets of a list's entries. The field at `next` has the distance to the next one, or 0. */
function* chain(elf: Buffer, first: number, next: number): Generator<number> {
  for (let at = first, step = -1; step !== 0; at += step) {
    yield at;
    step = elf.readUInt32LE(at + next);
  }
}
