# Ten thousand clients, each with its own socket, one op per second and no batching.
about: 10,000 sockets, frames of one op
rate: 10000
sockets: 10000
names: 10000
opsPerFrame: 1
cycle: [acquire, release]
