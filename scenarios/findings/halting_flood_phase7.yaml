# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Six peers flood the leaders, on Phase 7 as documented
question: >-
  Six peers without stake send forged votes to the coming leaders. Does the chain stop for as long
  as they do so? Expected: yes, for at least 30 s and until the run ends.
duration: 40 s
# The attack does not concern the agents.
agents: null
# These peers connect to the validators, but never register.
validators: {candidates: {placement: {aws:us-gov-west-1: 6}}}

adversaries:
  - kind: peer_flood
    nodes: {ids: [150, 151, 152, 153, 154, 155]}
    what: forged_votes
    every: 9 ms
    start: 1 s

expect:
  - safety: held
  - {metric: stalled_since, at_most: 10 s}
