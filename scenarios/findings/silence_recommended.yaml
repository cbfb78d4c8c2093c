# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 33.1 % of the stake stops voting, on the recommended design
question: >-
  Three identities with more than 33 % of the weight go silent. Does the chain halt permanently?
  Expected: yes.
duration: 6 s
# The attack does not concern the agents.
agents: null

adversaries:
  - {kind: silent, nodes: {stake: 33.1 %, identities: 3}}

expect:
  - safety: held
  - {metric: halted_since, at_least: 0 s}
  - {metric: attacker_stake_slashed, at_most: 0}
