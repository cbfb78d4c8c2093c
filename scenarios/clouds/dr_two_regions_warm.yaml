# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Disaster recovery: two regions and a warm standby"
question: >-
  Does a warm standby meet an RTO of 30 minutes and an RPO of 15 minutes? us-gov-west-1 fails with
  half of the validators, whose state is streamed to standby machines elsewhere. A run shows only
  the stall; `creto-sim recovery` estimates the RTO and RPO.
# Failover time is random, so the chain meets its RTO after most outages, but not all.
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
  recovery: {standby: warm}

faults:
  - {kind: region_outage, regions: [aws:us-gov-west-1], at: 5 s}

waive: [chain]
expect:
  - safety: held
  - {metric: halted_since, at_most: 6 s}
