# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: Six peers flood the leaders for 185 s, on Phase 7 as coded
question: >-
  Six peers without stake send forged votes to the upcoming leaders. Does the chain halt for as long
  as they do so? Expected: yes, for more than 20 times its longest view timer.
duration: 185 s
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
  - {metric: stalled_since, at_most: 20 s}
