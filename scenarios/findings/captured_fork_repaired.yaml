# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 30 % of the stake gets others jailed and votes twice, on the repaired design
question: >-
  Three validators capture leader reputation, and get honest validators jailed for downtime. They
  then cut the network in two, and vote on both sides. Do honest validators commit conflicting
  blocks? Expected: yes.
duration: 126 s
# The attackers need a run of turns to start. This seed was chosen to shorten the wait.
seed: 371
operations: []
# The attack does not concern the agents.
agents: null
# Slashing for downtime is off in every design.
ledger: {min_signed: 50 %}

adversaries:
  - kind: captured_reputation.py:CaptureReputation
    nodes: {stake: 30 %, identities: 3, seated: true}
    settings: {shunned: 34}
    when: {epochs: {from: 1, to: 20}}
  - kind: twins
    nodes: {stake: 30 %, identities: 3, seated: true}
    when: {epochs: {from: 21}}
    # With the attackers, each side has a quorum of the weight that is not in jail.
    sides:
      - ids: [1, 3, 5, 7, 9, 11, 13, 15, 17, 19, 20, 22, 23, 24, 25, 28, 29, 30, 32, 36, 37, 40,
          41, 45, 46, 48, 49, 50, 52, 54, 56, 58, 59, 60, 62, 66, 67, 68, 70, 71, 73, 74, 77, 79,
          82, 83, 84, 88, 89, 91, 92, 94, 96, 97, 104, 106, 107, 108, 110, 114, 115, 116, 119,
          123, 125, 126, 131, 132, 135, 139, 140, 144, 145, 146]
      - ids: [0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 21, 26, 27, 31, 34, 35, 38, 39, 42, 43, 44, 47,
          51, 53, 55, 57, 61, 63, 64, 65, 69, 72, 75, 76, 78, 80, 81, 85, 87, 90, 93, 95, 98, 99,
          100, 101, 102, 103, 105, 109, 111, 113, 117, 118, 120, 121, 122, 124, 127, 128, 129,
          130, 133, 134, 136, 137, 138, 141, 142, 143, 147, 148, 149]

expect:
  - safety: violated
