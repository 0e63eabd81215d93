# The addresses of each region. `holdfast dns --shards deploy/dns/shards.yaml --regions deploy/dns/regions.yaml
# --format gdnsd` turns them into gdnsd files, and `--format route53` into Route 53 records.
name: locks.example.org # the name that clients resolve; must be its own zone
port: 7420
tls: false # true: gdnsd checks only that the port is open, not /readyz
ttl: 30 # DNS TTL in seconds
servers: # the zone's gdnsd name servers, each in a different region
  ns1: 192.0.2.53
  ns2: 198.51.100.53
regions: # the same regions as in the shards file
  us-east:
    addresses: [192.0.2.10] # the region's processes or load balancers
    share: 40 # share of the clients that are in none of the listed networks
    networks: [192.0.2.0/24]
    aws: { region: us-east-1, healthCheck: 11111111-1111-1111-1111-111111111111 }
  us-west:
    addresses: [198.51.100.10]
    share: 30
    networks: [198.51.100.0/24]
    aws: { region: us-west-2, healthCheck: 22222222-2222-2222-2222-222222222222 }
  eu-west:
    addresses: [203.0.113.10, 203.0.113.11]
    share: 30
    networks: [203.0.113.0/24]
    aws: { region: eu-west-1, healthCheck: 33333333-3333-3333-3333-333333333333 }
