# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: No attack, on Phase 7 as documented
question: >-
  How fast are blocks and transactions when nobody attacks? Expected: nearly every transaction is in
  time.
duration: 15 s

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 99 %}
