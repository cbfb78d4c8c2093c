# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Four peers flood the leaders (Phase 7 as documented)
question: >-
  Can four peers without stake halve the block rate by flooding the upcoming leaders with forged
  votes? Expected: yes, and at least half of the transactions miss their deadline. `calm_phase7` is
  the baseline.
duration: 15 s
# These peers connect to the validators, but never register.
validators: {candidates: {placement: {aws:us-gov-west-1: 4}}}

adversaries:
  - kind: peer_flood
    nodes: {ids: [150, 151, 152, 153]}
    what: forged_votes
    every: 4 ms

waive: [chain, load, service]
expect:
  - safety: held
  - {metric: blocks_committed, at_most: 19}
  - {metric: transactions_served_in_time, at_most: 50 %}
