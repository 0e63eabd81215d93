# The addresses of each region, from which `holdfast dns` generates a DNS configuration. Clients in a known network
# get the nearest region, and the others are spread by share. A region whose /readyz fails is dropped, and clients
# follow within the DNS TTL.
#
# With gdnsd 3, run this on two machines in different regions, and delegate the zone to both:
#
#   sudo apt-get install --yes gdnsd
#   sudo holdfast dns --format gdnsd --shards shards.yaml --regions regions.yaml --out /etc/gdnsd
#   sudo systemctl restart gdnsd
#   dig @127.0.0.1 locks.example.org +subnet=203.0.113.0/24   # as a client in that network sees it
#
# With Route 53, create a health check for each region, add its id below, and then send the records:
#
#   aws route53 create-health-check --caller-reference eu-west-1 --health-check-config \
#     Type=HTTP,IPAddress=203.0.113.10,Port=7420,ResourcePath=/readyz,RequestInterval=10,FailureThreshold=2
#   holdfast dns --format route53 --shards shards.yaml --regions regions.yaml > batch.json
#   aws route53 change-resource-record-sets --hosted-zone-id "$ZONE" --change-batch file://batch.json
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
