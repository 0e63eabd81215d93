/**
 * The op numbers of the binary protocol: `import * as Op from './ops.ts'`. They are separate constants
 * so that bundlers can inline them.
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
export const downgrade = 20;
export const adopt = 21;
