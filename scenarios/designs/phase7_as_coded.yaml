# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Phase 7 as coded
question: >-
  Does `phase7` still serve a million agents if weights, quorum, reputation, stake and fork
  resolution follow CretoAI's published code? Expected: yes.

# These are the rules of `as_coded.yaml`, which explains each of them.
validators:
  stake: {kind: lognormal, median: 1000000, sigma: 0.5, maximum: 1000000}
consensus: {on_safety_violation: reconcile, fork_margin: 10 %}
weights:
  combine: raw_scores
  cap: 100 %
  min_uptime: 75 %
  one_vote_each: true
quorum:
  byzantine: [5 %, 15 %]
  distinct_offenders: true
  stability: {latency: 100 ms, below: [90 %, 70 %]}
  window: 300 s
  cooldown: 600 s
  direct_fall: true
ledger:
  min_stake: 100000
  max_stake: 1000000
  block_time: 165 ms
  unbonding: 7 d
  slash: {double_vote: 30 %, double_proposal: 30 %, stale_timeout: 25 %, tc_rule: 25 %, downtime: 5 %}
  correlation_multiplier: 0
  jail_epochs: 0
  tombstone: []
  uptime_gain: 0.2 %
  reputation:
    prior: 0 %
    floor: 0 %
    half_life: 30 d
    vote_gain: 0.5 %
    proposal_gain: 1 %
    attendance_gain: 0 %
    absence_loss: 0 %
    offence_loss: 0 %
    penalties: {double_vote: 20 %, double_proposal: 20 %, stale_timeout: 15 %, tc_rule: 15 %, downtime: 2 %}
