# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 40,000 agents send spam, on the recommended design
question: >-
  4 % of the agents each send two transactions of 8 KiB per second. Do honest transactions still
  meet their deadline? Expected: nearly all.
duration: 15 s

adversaries:
  - {kind: agent_spam, agents: {share: 4 %}, what: transactions, rate: 2 /s, size: 8 KiB}

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 95 %}
