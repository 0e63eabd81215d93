/**
 * The numbers of operations in the binary protocol: `import * as Op from './ops.ts'`.
 * They are single constants, which bundlers put where they are used.
 */
export const acquire = 1;
export const renew = 2;
export const release = 3;
export const get = 4;
export const verify = 5;
export const ping = 7;
export const cancel = 8;
export const watch = 9;
export const force = 10;
export const sessionOpen = 11;
export const sessionKeepAlive = 12;
export const sessionEnd = 13;
