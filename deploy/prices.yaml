# Prices for `holdfast capacity`: on-demand Linux machines in AWS us-east-1, in US dollars. To use your own, copy
# this file and pass it with --prices.
date: 2026-06-17
currency: USD
# The estimate uses the smallest machine that is large enough.
machines:
  - { name: m7g.large, processors: 2, memoryGib: 8, hourly: 0.0816 }
  - { name: m7g.xlarge, processors: 4, memoryGib: 16, hourly: 0.1632 }
  - { name: m7g.2xlarge, processors: 8, memoryGib: 32, hourly: 0.3264 }
  - { name: m7g.4xlarge, processors: 16, memoryGib: 64, hourly: 0.6528 }
# Monthly price of one GiB of disk (gp3).
diskGibMonthly: 0.08
# Size of each machine's disk, and of etcd's on a machine that it shares with Holdfast.
diskGib: 20
# Retention of audit events in Kafka.
kafkaHours: 24
# Maximum write rate of one broker. This is an assumption, not a measurement.
kafkaMegabytesPerSecond: 50
