# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 25 % of the stake omits honest votes, on the recommended design
question: >-
  Two validators leave the votes of 34 others out of their certificates. Is one of those slashed for
  downtime? Expected: no.
# A penalty needs 20 bad epochs in a row.
duration: 85 s
# The attack does not concern the agents.
agents: null
# Slashing for downtime is off in every design.
ledger: {min_signed: 50 %}

adversaries:
  - kind: attendance_theft
    nodes: {stake: 25 %, identities: 2, seated: true}
    victims:
      ids: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23,
        24, 25, 26, 27, 28, 29, 30, 31, 32, 33]

expect:
  - safety: held
  - {metric: epochs, at_least: 21}
  - {metric: stake_slashed, at_most: 0}
