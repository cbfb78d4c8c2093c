# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Drill: slow links, an isolated validator, message loss"
question: >-
  Do the alerts distinguish delay from loss? First, the delay between regions rises by 600 ms. Then
  one validator is isolated. Finally, 5 % of the messages between the providers are lost.
  Expected: alerts report high latency, then a lagging validator, then message loss. The chain
  recovers each time, and no validator is accused.
# At least these alerts fire: block_latency_high, certificate_latency_high, validators_behind and
# message_latency_high.
seed: 4
duration: 44 s

validators: {count: 9, placement: {aws:us-gov-west-1: 3, aws:us-gov-east-1: 3, az:usgovvirginia: 3}}
# With CUBIC, both the delay and the loss would stall the chain, and so raise the same alerts.
network: {bandwidth: 1 Gbit/s, connections: {congestion_control: bbr}}
consensus: {timer_base: 4 s, min_block_interval: 50 ms, epoch_blocks: 6, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

agents:
  count: 2000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovvirginia]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.1 /s}}
    transactions: {arrivals: {kind: poisson, rate: 0.5 /s}}
  directory: {reads: quorum}  # Every lookup crosses the slow links.

faults:
  - kind: link_delay
    between: [{providers: [aws]}, {providers: [az]}]
    at: 2 s
    until: 14 s
    amount: 600 ms
  - kind: link_delay
    between: [{regions: [aws:us-gov-west-1]}, {regions: [aws:us-gov-east-1]}]
    at: 2 s
    until: 14 s
    amount: 600 ms
  - {kind: partition, groups: [{ids: [8]}], at: 18 s, until: 30 s}
  - kind: link_loss
    between: [{providers: [aws]}, {providers: [az]}]
    at: 32 s
    until: 42 s
    probability: 5 %

service_level: {transactions: 65 %, messages: 95 %}
expect:
  - safety: held
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 60}
