# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Transaction spam from 40,000 agents (recommended design)
question: >-
  Do honest transactions still meet their deadline when 4 % of the agents each send two 8 KiB
  transactions per second? Expected: nearly all of them do.
duration: 15 s

adversaries:
  - {kind: agent_spam, agents: {share: 4 %}, what: transactions, rate: 2 /s, size: 8 KiB}

waive: [load, service.transactions]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 95 %}
