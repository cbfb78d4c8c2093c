# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: 156 agents send spam, on Phase 7 as documented
question: >-
  156 agents each send ten transactions of 1 MiB per second. Are half of the honest transactions
  late? Expected: yes.
duration: 15 s

adversaries:
  - {kind: agent_spam, agents: {random: 156}, what: transactions, rate: 10 /s, size: 1 MiB}

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 50 %}
