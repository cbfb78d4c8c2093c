# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 25 % of the stake captures leader reputation, on the repaired design
question: >-
  Two validators leave the coming leaders out of their certificates, and so lead nearly every view.
  They also leave out validator 0. Is it slashed for downtime, which takes 20 bad epochs in a row?
  Expected: yes.
duration: 61 s
# The attackers need a run of turns to start, which about one epoch in 70 offers. This seed was
# chosen to shorten the wait.
seed: 1274
operations: []
# The attack does not concern the agents.
agents: null
# Slashing for downtime is off in every design.
ledger: {min_signed: 50 %}

adversaries:
  - kind: captured_reputation.py:CaptureReputation
    nodes: {stake: 25 %, identities: 2, seated: true}
    settings: {shunned: 1}

expect:
  - safety: held
  - {metric: stake_slashed, at_least: 1}
  - {metric: attacker_stake_slashed, at_most: 0}
