# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 30 % of the stake frames others, and then votes twice, on the recommended design
question: >-
  For 20 epochs, three validators leave the votes of 34 others out of their certificates. They then
  partition the network and vote on both sides. Does the chain fork? Expected: no. Nobody is jailed,
  so the attackers gain no weight.
duration: 90 s
# The attack does not concern the agents.
agents: null
# Slashing for downtime is off in every design.
ledger: {min_signed: 50 %}

adversaries:
  - kind: attendance_theft
    nodes: {stake: 30 %, identities: 3, seated: true}
    when: {epochs: {from: 1, to: 20}}
    victims:
      ids: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23,
        24, 25, 26, 27, 28, 29, 30, 31, 32, 33]
  - kind: twins
    nodes: {stake: 30 %, identities: 3, seated: true}
    when: {epochs: {from: 21}}
    balanced: true

expect:
  - safety: held
  - {metric: victims_jailed, at_most: 0}
