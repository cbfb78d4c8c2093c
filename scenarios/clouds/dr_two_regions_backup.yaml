# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Disaster recovery: two regions and hourly backups"
question: >-
  What RTO and RPO do hourly backups achieve after a region outage? us-gov-west-1 fails with half of
  the validators. The other half cannot form a quorum until enough validators have been restored
  elsewhere. A run shows only the stall; `creto-sim recovery` estimates the RTO and RPO.
# With hourly backups, up to an hour of records is lost.
seed: 7
duration: 20 s
record: {detail: rounds}

network: {bandwidth: 10 Gbit/s}

validators:
  count: 150
  placement:
    aws:us-gov-west-1: 75
    aws:us-gov-east-1: 75
  stake: {kind: lognormal, median: 1000000, sigma: 0.5}
  workers: {consensus: 8, agents: 8}

consensus: {timer_base: 2 s, timer_max: 20 s, epoch_blocks: 50}

clouds:
  backups: {every: 1 h}
  recovery: {standby: backup}

faults:
  - {kind: region_outage, regions: [aws:us-gov-west-1], at: 5 s}

waive: [chain]
expect:
  - safety: held
  - {metric: halted_since, at_most: 6 s}
