# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: recommended.yaml
title: One hour of the recommended design, with a region outage
question: >-
  Do the results of short runs hold over an hour with churn, lease renewals and a ten-minute region
  outage? Expected: the SLO is met except when the region fails and when it returns, and the failed
  validators catch up.
duration: 1 h
record: {detail: rounds, step: 10 s}

# Validators that miss more blocks than this rejoin from a snapshot.
consensus: {store_blocks: 256}

agents:
  # Online agents renew every 17 minutes on average.
  directory: {lease: 24 h}

faults:
  - {kind: region_outage, regions: [aws:us-gov-east-1], at: 20 min, until: 30 min}

expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: transactions_served_in_time, at_least: 99 %}
  - {metric: lost_messages, at_most: 0}
  - {metric: registrations_lost, at_most: 0}
