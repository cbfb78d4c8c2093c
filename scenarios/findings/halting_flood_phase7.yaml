# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Six peers stall the chain with a flood (Phase 7 as documented)
question: >-
  Can six peers without stake stall the chain for as long as they flood the upcoming leaders with
  forged votes? Expected: yes. The stall lasts at least 30 s, until the end of the run.
duration: 40 s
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
  - {metric: stalled_since, at_most: 10 s}
