# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Framing and twins by 30 % of the stake (recommended design)
question: >-
  Can attackers with 30 % of the stake fork the chain by first getting honest validators jailed? For
  20 epochs, three validators omit the votes of 34 others from their certificates. They then
  partition the network and vote on both sides. Expected: safety holds. No validator is jailed, so
  the attackers gain no weight.
duration: 90 s
# Agents play no part in this attack.
agents: null
# Enable slashing for downtime, which all the designs leave off.
ledger: {min_signed: 50 %}
consensus: {max_block_attendance: 500}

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

waive: [chain, load]
expect:
  - safety: held
  - {metric: victims_jailed, at_most: 0}
