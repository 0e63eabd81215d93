/** Preloaded into a process, where it simulates a system without a build of uWebSockets.js. */
const Module = require('node:module');

const load = Module._load;
Module._load = (name, ...more) => {
  if (/uwebsockets|@uwsjs/i.test(name)) throw new Error('GLIBC_2.38 not found');
  return load(name, ...more);
};
