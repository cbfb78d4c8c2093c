# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 32.9 % of the stake shuns a validator, on the recommended design
question: >-
  Four identities send an honest validator no proposals, and ignore its votes. Is it slashed for
  downtime, which takes 20 bad epochs in a row? Expected: not within 25 epochs.
duration: 100 s
# The attack does not concern the agents.
agents: null
# Slashing for downtime is off in every design.
ledger: {min_signed: 50 %}

adversaries:
  - {kind: attendance_theft, nodes: {stake: 32.9 %, identities: 4}, victims: {ids: [41]}}
  - {kind: withhold, what: [proposals], nodes: {stake: 32.9 %, identities: 4}, victims: {ids: [41]}}

expect:
  - safety: held
  - {metric: epochs, at_least: 25}
  - {metric: victim_stake_slashed, at_most: 0}
