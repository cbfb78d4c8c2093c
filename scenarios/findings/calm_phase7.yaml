# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Fault-free baseline (Phase 7 as documented)
question: >-
  What are the block and transaction latencies without an attack? Expected: nearly every transaction
  meets its deadline.
duration: 15 s

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 99 %}
