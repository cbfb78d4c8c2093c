# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../million_agents.yaml
title: Global network with attack mitigations
question: >-
  Can the 150 validators of `million_agents` still serve their agents and slash three double voters
  with our attack mitigations? Voting weight depends only on stake, the quorum is fixed at 67 %, and
  failed leaders are suspended.

# Any weight granted per identity lets a Sybil attacker inflate its voting power.
weights: {stake: 100 %, reputation: 0 %, uptime: 0 %}
# An attacker can raise an adaptive quorum, and then halt the chain with 18 % of the weight.
quorum: {adaptive: false}
# A seat costs nearly the smallest honest stake, so a third of the stake buys 340. Fewer seats would
# let a smaller attacker displace honest validators, and then halt or fork the chain.
ledger:
  min_stake: 250000
  max_seats: 500
  # If downtime is slashed, faulty leaders could otherwise get a validator jailed in one epoch.
  downtime_epochs: 20
  # Downtime cannot be proved. With this limit, slashing for it never lifts an attacker with 33 % of
  # the stake to a third of the weight.
  max_downtime_loss: 1 %
# Otherwise, every additional minimum-stake seat would slow down each proposal.
network: {sending: by_stake}
consensus:
  # A leader can delay for a whole timeout without failing, so the timer is short. The interval
  # roughly keeps the documented design's block rate, and allows for larger blocks with more seats.
  timer_base: 750 ms
  min_block_interval: 120 ms
  # A faulty leader would otherwise cost two views each time it is elected.
  leader_reputation: {}
  # The last leader of an epoch could otherwise choose the seed and weights of the next election.
  leader_seed: vrf
  # Jailed honest validators would otherwise lose their weight to the attacker permanently.
  ask_to_return: true
  # Attackers with many seats can fill every block with trivial operations.
  max_block_operations: 32
  # A block has room for every seat's late vote, so that none can be crowded out and look absent.
  max_block_attendance: 500
  # A few identities with the minimum stake could otherwise exhaust the next leaders' CPUs.
  # Without `members_first`, every additional non-voting peer could delay each proposal.
  fair_queueing: {members_first: true}
  shut_out: 10 s
agents:
  # A few hundred agents could otherwise fill the gateways' uplinks with large transactions.
  # With quotas alone, 4 % of the agents could still fill all links for batches.
  admission: {per_agent: {}, transactions: {}}
  # One gateway could otherwise stall the chain by delaying its batches to a third of the voters.
  # A certificate of ML-DSA signatures would be five times as large as its batch.
  batch_certificates: {signatures: {kind: bls}}

expect:
  - safety: held
  - liveness: {commit_within: 10 s}
  - {metric: blocks_committed, at_least: 100}
  - {metric: messages_delivered, at_least: 10000000}
  - {metric: transactions_committed, at_least: 500000}
  - {metric: offenders_punished, at_least: 3}
  - {metric: level_max, at_most: 0}
  - {metric: lost_messages, at_most: 0}
  - {metric: commit_latency_p99, at_most: 10 s}
