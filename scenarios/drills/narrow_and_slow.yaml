# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Drill: bandwidth exhaustion, then CPU exhaustion"
question: >-
  Do the alerts identify the exhausted resource? First, two of 12 validators are throttled to 2 % of
  their 20 Mbit/s. Then three validators with one worker each run 500 times slower. Expected: alerts
  report saturated links, and then saturated CPUs and a signature verification backlog. The chain
  stalls, and no validator is accused.
# At least these alerts fire: uplink_saturated, downlink_saturated, cpu_saturated, commits_slow,
# verification_backlog and timeouts_per_block.
# An uplink saturates only if a throttled validator becomes leader.
seed: 2
duration: 40 s

validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
  workers: {consensus: 1}
network: {bandwidth: 20 Mbit/s}
consensus: {timer_base: 8 s, min_block_interval: 50 ms, epoch_blocks: 6, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: throttle, nodes: {ids: [10, 11]}, at: 2 s, until: 16 s, bandwidth_left: 2 %}
  - {kind: slow_node, nodes: {ids: [0, 1, 2]}, at: 20 s, until: 35 s, factor: 500}

expect:
  - safety: held
  - {metric: offenders_accused, at_most: 0}
