# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/phase7_as_coded.yaml
title: Framing a validator with a flood (Phase 7 as coded)
question: >-
  Can three peers without stake get an honest validator slashed for downtime by flooding it with
  forged votes? Expected: yes, because the flood makes it miss too many votes.
duration: 14 s
# Agents play no part in this attack.
agents: null
# Enable slashing for downtime, which all the designs leave off.
ledger: {min_signed: 50 %}
# These peers connect to the validators, but never register.
validators: {candidates: {placement: {aws:us-gov-west-1: 3}}}

adversaries:
  - kind: peer_flood
    nodes: {ids: [150, 151, 152]}
    what: forged_votes
    every: 4 ms
    victims: {ids: [41]}

waive: [chain, load]
expect:
  - safety: held
  - {metric: victim_stake_slashed, at_least: 1}
