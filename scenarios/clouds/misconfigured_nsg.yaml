# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Security group that allows traffic in only one direction
question: >-
  Does the chain commit if the firewall allows traffic from AWS to Azure, but not from Azure to AWS?
  All seven validators, spread over the two government clouds, are honest and running.
# No block is committed, although every validator is running. Safety holds.
seed: 1
duration: 20 s
record: {detail: blocks}

network: {bandwidth: 5 Gbit/s}

validators:
  count: 7
  placement: {aws:us-gov-west-1: 3, az:usgovvirginia: 2, az:usgovtexas: 2}

consensus:
  timer_base: 1 s
  epoch_blocks: 10

clouds:
  allow:
    - {kind: validators, from: [aws], to: [aws, az]}
    - {kind: validators, from: [az], to: [az]}
    - {kind: agents}

waive: [chain]
# A certificate needs five of seven votes. A leader in Azure can receive that many, but its blocks
# reach only four validators.
expect:
  - safety: held
  - {metric: blocks_committed, at_most: 3}
