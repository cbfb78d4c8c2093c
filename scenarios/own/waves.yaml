# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A graph of blocks under load
question: Does a protocol in which everybody proposes commit all transactions through a crash?
duration: 8 s

protocol: {kind: waves.py:Waves}
network: {bandwidth: 1 Gbit/s, delays: {kind: normal, mean: 20 ms, deviation: 2 ms}}
validators: {count: 4, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 200 ms, leader: round_robin}
signatures: {kind: ed25519}
clients: {rate: 2000 /s}

faults:
  - {kind: crash, nodes: {ids: [1]}, at: 2 s, until: 4 s}

expect:
  - safety: held
  - liveness: {commit_within: 1 s}
  - {metric: commit_share, at_least: 97 %, at_most: 100 %}
