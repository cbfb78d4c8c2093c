# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: Four peers flood the leaders, on Phase 7 as coded
question: >-
  Four peers without stake send forged votes to the upcoming leaders. Is the block rate halved, and
  are half of the transactions late? Expected: yes. The baseline is about 76 blocks.
duration: 15 s
# These peers connect to the validators, but never register.
validators: {candidates: {placement: {aws:us-gov-west-1: 4}}}

adversaries:
  - kind: peer_flood
    nodes: {ids: [150, 151, 152, 153]}
    what: forged_votes
    every: 4 ms

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 38}
  - {metric: transactions_served_in_time, at_most: 50 %}
