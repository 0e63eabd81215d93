/** Preloaded into a process, where it gives `localhost` the address in FIRST_ADDRESS before its own. */
const dns = require('node:dns');

dns.lookup = (_host, { all }, found) => {
  const addresses = [process.env.FIRST_ADDRESS, '127.0.0.1'].map((address) => ({ address, family: 4 }));
  setImmediate(found, null, all ? addresses : addresses[0].address, 4);
};
