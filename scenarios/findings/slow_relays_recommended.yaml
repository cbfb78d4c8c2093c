# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 30 relays delay batches undetected, on the recommended design
question: >-
  Thirty newcomers delay the batches that they relay by 5 s. The model's gateways replace a relay
  that drops a batch, but never a slow one. Are many transactions late? Expected: yes.
duration: 30 s
adversaries:
  - kind: message_rules
    nodes: {stake: 4.3 %, identities: 30}
    rules: [{message: batch, action: delay, amount: 5 s}]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 75 %}
