# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: Six peers flood the leaders for 185 s (Phase 7 as coded)
question: >-
  Can six peers without stake stall the chain for as long as they flood the upcoming leaders with
  forged votes? Expected: yes. The stall lasts more than 20 times the maximum view timeout.
duration: 185 s
# Agents play no part in this attack.
agents: null
# These peers connect to the validators, but never register.
validators: {candidates: {placement: {aws:us-gov-west-1: 6}}}

adversaries:
  - kind: peer_flood
    nodes: {ids: [150, 151, 152, 153, 154, 155]}
    what: forged_votes
    every: 9 ms
    start: 1 s

waive: [chain, load]
expect:
  - safety: held
  - {metric: stalled_since, at_most: 20 s}
