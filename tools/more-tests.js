/** Printed after `npm test`: the tests that it left out, and how to run them. */
console.log(`npm test needs only Node. npm run ci adds the slower tests, those with real servers, and the Python, Go
and Java clients, and fetches or builds their programs once. npx vitest run PATH runs any part.`);
