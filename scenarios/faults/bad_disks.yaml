# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Slow, failing and full disks
question: >-
  Is safety at risk when a validator cannot persist its votes? Of seven validators, one takes 50 ms
  per disk write, one fails half of its writes and also crashes, and one has a full disk.
  Expected: safety holds and no validator is accused, because a vote is sent only after it has been
  persisted. The other four keep committing, and the three catch up.
seed: 1
duration: 10 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: slow_disk, nodes: {ids: [4]}, at: 1 s, until: 7 s, write: 50 ms}
  - {kind: failing_disk, nodes: {ids: [5]}, at: 1 s, until: 7 s, share: 50 %}
  - {kind: crash, nodes: {ids: [5]}, at: 3 s, until: 3500 ms}
  - {kind: full_disk, nodes: {ids: [6]}, at: 2 s, until: 6 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 40}
