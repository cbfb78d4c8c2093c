schema: creto-sim/1
title: Seven validators on a table of latencies
question: How long does a block take on our own round-trip times?
# `creto-sim check` lists the location pairs missing from the table.
duration: 5 s
network:
  delays: {kind: table, file: measured_rtt.csv}
validators:
  count: 7
  placement: {Frankfurt: 2, Helsinki: 1, Ashburn: 2, Singapore: 2}
expect:
  - safety: held
  - {metric: block_latency_p50, at_most: 1 s}
