# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: No attack, on the recommended design
question: >-
  How fast are blocks and transactions without an attack? Expected: nearly every transaction meets
  its deadline.
duration: 15 s

adversaries: []

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 99 %}
