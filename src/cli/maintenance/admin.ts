/** The commands that run the server's code. As two entry points, they would split its bundle into more files. */
export { init } from './init.ts';
export { restore } from './restore/restore.ts';
