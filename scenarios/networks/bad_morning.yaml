# A synthetic hour, replayed at two minutes per simulated second.
extends: measured.yaml
title: Replay of a load peak with two incidents
question: >-
  Does the chain recover when a region is partitioned and a validator crashes during peak load? The
  load curve and the incidents are read from CSV files.
# The chain stalls while three of the seven validators are unavailable, then catches up.
duration: 30 s
clients:
  arrivals: {kind: table, file: bad_morning_load.csv, speed: 120}
faults:
  - {kind: incidents, file: bad_morning_incidents.csv, start: "2025-03-03 09:00", speed: 120}
service_level: {transactions: 15 %}
expect:
  - safety: held
  - liveness: {commit_within: 5 s, after: 18 s}
  - {metric: transactions_committed, at_least: 38000}
