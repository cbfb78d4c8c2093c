# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Three peers flood one validator, on Phase 7 as documented
question: >-
  Three peers without stake send forged votes to an honest validator. Does it miss so many votes
  that it is slashed for downtime? Expected: yes.
duration: 14 s
# The attack does not concern the agents.
agents: null
# Slashing for downtime is off in every design.
ledger: {min_signed: 50 %}
# These peers connect to the validators, but never register.
validators: {candidates: {placement: {aws:us-gov-west-1: 3}}}

adversaries:
  - kind: peer_flood
    nodes: {ids: [150, 151, 152]}
    what: forged_votes
    every: 4 ms
    victims: {ids: [41]}

expect:
  - safety: held
  - {metric: victim_stake_slashed, at_least: 1}
