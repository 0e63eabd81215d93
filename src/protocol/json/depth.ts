/** Measures the nesting of JSON before it is parsed. Code that walks a value recursively needs the bound. */

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
/** `[` and `]` differ from `{` and `}` only in this bit. */
const BRACE_BIT = 0x20;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/** Whether more than `depthMax` arrays and objects are open at some point of `json`. */
export function isNestedDeeperThan(json: Uint8Array, depthMax: number): boolean {
  if (json.length <= depthMax) return false;
  let depth = 0;
  let isInString = false;
  for (let i = 0; i < json.length; i++) {
    const byte = json[i];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) {
      if (byte === BACKSLASH) i++;
    } else if ((byte | BRACE_BIT) === CLOSE_BRACE) depth--;
    else if ((byte | BRACE_BIT) === OPEN_BRACE && ++depth > depthMax) return true;
  }
  return false;
}
