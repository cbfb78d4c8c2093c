# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Batch withholding by 70 relays (recommended design)
question: >-
  Can the 70 smallest validators, with 28 % of the stake, make half of the transactions miss their
  deadline by withholding the batches that they should relay? Expected: no, because gateways switch
  to other relays.
duration: 30 s
adversaries:
  - kind: withhold_batches
    relays:
      ids: [1, 5, 7, 8, 9, 12, 13, 15, 17, 18, 20, 21, 25, 26, 28, 35, 37, 38, 42, 44, 46, 47,
        51, 54, 55, 66, 67, 69, 70, 71, 73, 74, 81, 82, 84, 85, 90, 91, 92, 93, 95,
        96, 98, 99, 101, 102, 104, 108, 111, 112, 113, 115, 117, 118, 119, 121, 122,
        123, 124, 126, 128, 129, 141, 143, 144, 145, 146, 147, 148, 149]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 99 %}
