# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Availability zone outage
question: >-
  Does a zone outage cause anything worse than retries? One of a region's three zones fails, taking
  down two of 12 validators and their gateways. Expected: the chain keeps committing, agents switch
  to their secondary gateway, and every message is accounted for.
seed: 1
duration: 10 s

validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
network: {bandwidth: 1 Gbit/s}
# Each failed validator costs two views. With this timer, four consecutive failed views take 2.4 s.
consensus: {timer_base: 300 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

agents:
  count: 300
  placement: {aws:us-gov-west-1: 60 %, aws:us-gov-east-1: 40 %}
  workload:
    messages: {arrivals: {kind: poisson, rate: 1 /s}}
    transactions: {arrivals: {kind: poisson, rate: 0.2 /s}}

faults:
  - {kind: zone_outage, zones: [aws:us-gov-west-1/2], at: 3 s, until: 6 s}

service_level: {transactions: 90 %, messages: 95 %}
expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: lost_messages, at_most: 0}
  - {metric: retries, at_least: 1}
  - {metric: messages_delivered, at_least: 2000}
