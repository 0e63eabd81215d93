/** Printed after `npm test`: the groups of tests that it left out, and how to run them. */
console.log(`npm test needs only Node. npm run test:all adds these groups, and fetches or builds their servers once.
npm run test:group -- GROUP runs one of them:
  heavy, package, waiting  the slowest unit and command tests, and those of the tooling; these need only Node, too
  long                     more simulation seeds, fuzzing and longer faults; also only Node
  etcd                     etcd shards, several processes, failover, HAProxy, the upgrade from the latest release
  redis                    cached reads
  audit                    the audit trail in Kafka, PostgreSQL and S3
  tools                    Chromium, Prometheus, deployment files, the installed package
  bench                    short runs of the benchmarks
  clients                  the Python, Go and Java clients, and one conformance suite for all four
  network                  three machines in network namespaces, with partial faults; needs Linux and root
  node-front, nodes        the API with --front node, and on Node 22, 24 and 26`);
