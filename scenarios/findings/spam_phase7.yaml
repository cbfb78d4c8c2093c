# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Transaction spam from 156 agents (Phase 7 as documented)
question: >-
  Can 156 agents make half of the honest transactions miss their deadline by each sending ten 1 MiB
  transactions per second? Expected: yes.
duration: 15 s

adversaries:
  - {kind: agent_spam, agents: {random: 156}, what: transactions, rate: 10 /s, size: 1 MiB}

waive: [chain, load, service]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 50 %}
