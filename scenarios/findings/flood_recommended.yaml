# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Six peers flood the leaders, on the recommended design
question: >-
  Six peers without stake flood the upcoming leaders with valid votes, since forgers would be shut
  out. Does the chain slow down? Expected: no. The baseline is about 35 blocks.
duration: 8 s
# The attack does not concern the agents.
agents: null
# These peers connect to the validators, but never register.
validators: {candidates: {placement: {aws:us-gov-west-1: 6}}}

adversaries:
  - kind: peer_flood
    nodes: {ids: [150, 151, 152, 153, 154, 155]}
    what: valid_votes
    every: 4 ms

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 32}
