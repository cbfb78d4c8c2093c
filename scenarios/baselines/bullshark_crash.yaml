# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Bullshark with a crashed validator
question: >-
  How does a crashed validator affect Bullshark? Expected: the others wait for a timeout in each
  round whose anchor it should have proposed. After restarting, it fetches the rounds that it
  missed.
seed: 1
duration: 12 s

protocol: {kind: bullshark}
network: {bandwidth: 1 Gbit/s, delays: {kind: constant, delay: 50 ms}}
signatures: {kind: ed25519}
validators: {count: 4, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 1 s, leader: round_robin}
clients: {rate: 400 /s}

faults:
  - {kind: crash, nodes: {ids: [3]}, at: 2 s, until: 7 s}

service_level: {transactions: 85 %}
expect:
  - safety: held
  - liveness: {commit_within: 2 s}
  - {metric: commit_share, at_least: 90 %, at_most: 100 %}
