# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../million_agents.yaml
title: Global network under the rules of CretoAI's published code
question: >-
  Can the 150 validators of `million_agents` still serve their agents and slash three double voters
  under the rules of the published Phase 7 code? Weights, quorum, reputation, stake and fork
  resolution follow the published modules, but the consensus protocol is ours.
  `sim/docs/model/design.md` lists the rules that we could not reproduce exactly.

# The published maximum also caps the honest stakes that we assume. The total stake is therefore
# lower than in `million_agents`, and the same number of identities is a larger share of it.
validators:
  stake: {kind: lognormal, median: 1000000, sigma: 0.5, maximum: 1000000}

# The longer branch wins a fork, but only if it is also heavier by 0.1.
consensus: {on_safety_violation: reconcile, fork_margin: 10 %}

weights:
  # Weight is 0.4 x stake share + 0.4 x reputation + 0.2 x uptime, where each score is at most 1.
  combine: raw_scores
  # The published cap scales all weights by the same factor, so it has no effect on their shares.
  cap: 100 %
  # A node whose uptime is below this value cannot vote.
  min_uptime: 75 %
  # The quorum module counts nodes. With `false`, certificates sum the weights above instead.
  one_vote_each: true

quorum:
  # The level rises when these shares of the nodes have been detected as Byzantine.
  byzantine: [5 %, 15 %]
  distinct_offenders: true
  # It also rises when a score of uptime and latency falls below these values. The published code
  # measures the latency, whereas we assume a constant.
  stability: {latency: 100 ms, below: [90 %, 70 %]}
  # Detections expire after the window. After the cooldown, the quorum drops directly to the level
  # that is still needed.
  window: 300 s
  cooldown: 600 s
  direct_fall: true

ledger:
  # The voting module requires 100,000, and the staking module 1,000.
  min_stake: 100000
  max_stake: 1000000
  # Periods in this file are converted to block counts at an assumed rate of six blocks per second.
  # A fault-free chain commits fewer than five, so every period lasts longer than the published one.
  block_time: 165 ms
  unbonding: 7 d
  # Equivocation burns 30 %, other Byzantine acts 25 %, and a timeout 5 %. Nobody is jailed.
  slash: {double_vote: 30 %, double_proposal: 30 %, stale_timeout: 25 %, tc_rule: 25 %, downtime: 5 %}
  correlation_multiplier: 0
  jail_epochs: 0
  tombstone: []
  # The published uptime score ignores up to 300 s of silence. With this gain and the assumed block
  # rate, a node loses its vote after 330 s of silence.
  uptime_gain: 0.2 %
  # A score starts at 0.5, gains a fixed amount for each block and vote, and halves in 30 days.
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

# Half of the validators already have the maximum stake, so each top-up follows an unbonding.
operations:
  - {kind: register, validator: 150, amount: 1000000, at: 4 s}
  - {kind: register, validator: 151, amount: 1000000, at: 6 s}
  - {kind: unbond, validator: 30, amount: 100000, at: 8 s}
  - {kind: unbond, validator: 40, amount: 100000, at: 12 s}
  - {kind: top_up, validator: 30, amount: 100000, at: 16 s}
  - {kind: top_up, validator: 40, amount: 100000, at: 20 s}

expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: blocks_committed, at_least: 100}
  - {metric: messages_delivered, at_least: 10000000}
  - {metric: transactions_committed, at_least: 500000}
  - {metric: operations_committed, at_least: 6}
  - {metric: offenders_punished, at_least: 3}
  - {metric: lost_messages, at_most: 0}
  - {metric: commit_latency_p99, at_most: 10 s}
