# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Delayed batches from one gateway (Phase 7 as documented)
question: >-
  Can the smallest validator stall the chain by delaying its batches to 60 others? Expected: yes,
  because voters must wait for the batches that a proposal references.
duration: 12 s

adversaries:
  - kind: message_rules
    nodes: {ids: [96]}
    start: 1 s
    rules:
      - message: batch
        action: delay
        amount: 600 s
        to:
          ids: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22,
            23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40,
            41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 52, 53, 54, 55, 56, 57, 58,
            59]

waive: [chain, load, service]
expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 10 s}
