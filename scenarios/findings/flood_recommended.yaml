# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Six peers flood the leaders (recommended design)
question: >-
  Can six peers without stake slow the chain by flooding the upcoming leaders? They send valid
  votes, because a peer that forges signatures would be blocked. Expected: the chain stays close to
  its fault-free block rate.
duration: 8 s
# Agents play no part in this attack.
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
