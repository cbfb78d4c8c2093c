# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Gateways withhold batches and proposals (recommended design)
question: >-
  Can the 70 smallest validators make half of all transactions miss their deadline by withholding
  their batches and proposals? Expected: no, although the withheld transactions pile up. The
  attacker must control these validators from genesis, because validators that join later serve no
  agents.
duration: 20 s

adversaries:
  - kind: message_rules
    nodes:
      ids: [1, 5, 7, 8, 9, 12, 13, 15, 17, 18, 20, 21, 25, 26, 28, 35, 37, 38, 42, 44, 46, 47,
        51, 54, 55, 66, 67, 69, 70, 71, 73, 74, 81, 82, 84, 85, 90, 91, 92, 93, 95,
        96, 98, 99, 101, 102, 104, 108, 111, 112, 113, 115, 117, 118, 119, 121, 122,
        123, 124, 126, 128, 129, 141, 143, 144, 145, 146, 147, 148, 149]
    rules: [{message: batch, action: drop}, {message: proposals, action: drop}]

waive: [load, service.transactions]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 50 %, at_most: 90 %}
  # The attackers' agents fail over, and about 1 % of their registrations exceed the rate limit.
  - {metric: served_in_time, at_least: 90 %}
