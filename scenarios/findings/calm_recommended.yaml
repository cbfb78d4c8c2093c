# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Fault-free baseline (recommended design)
question: >-
  What are the block and transaction latencies without an attack? Expected: nearly every transaction
  meets its deadline.
duration: 15 s

adversaries: []

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 99 %}
