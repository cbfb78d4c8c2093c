# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: An insider tampers with the audit log
question: >-
  What does somebody achieve who can change the store of the audit log, rebuild its tree, and even
  sign as its keeper? Expected: whatever is under a head that witnesses hold is found, by a witness
  at the next epoch or by an auditor at the next inspection; the end that no head covers yet can be
  changed by whoever keeps it, and nobody can tell (point 7).
seed: 601
duration: 20 s

network: {bandwidth: 1 Gbit/s}

validators:
  count: 6
  placement: {aws:us-gov-west-1: 2, az:usgovvirginia: 2, aws:us-gov-east-1: 2}

consensus:
  timer_base: 1 s
  min_block_interval: 100 ms
  epoch_blocks: 20

compliance:
  audit: {keeper: 0, witnesses: {ids: [2, 4]}, inspect_every: 7 s}
  people:
    - {name: ada, roles: [operator], rate: 5 /s}
    - {name: uma, roles: [auditor]}
    - {name: sam, roles: [security_officer]}
  response: {react: 2 s, step: 1 s}
  insiders:
    - {kind: rewrite, at: 10 s}

expect:
  - safety: held
  - {metric: insider_acts, at_least: 1}
  - {metric: insider_found_max, at_most: 8 s}

sweep:
  zip:
    compliance.insiders.0:
      - {kind: edit, at: 10 s}
      - {kind: rewrite, at: 10 s}
      - {kind: delete, at: 10 s}
      - {kind: truncate, at: 10 s}
      - {kind: insert, at: 10 s}
      - {kind: back_date, at: 10 s, back: 8 s}
      - {kind: split_view, at: 10 s}
      - {kind: truncate, at: 11 s, reach: newest}
    expect.2:
      - {metric: insider_found, at_least: 1}
      - {metric: insider_found, at_least: 1}
      - {metric: insider_found, at_least: 1}
      - {metric: insider_found, at_least: 1}
      - {metric: insider_found, at_least: 1}
      - {metric: insider_found, at_least: 1}
      - {metric: insider_found, at_least: 1}
      - {metric: insider_undetectable, at_least: 1}
