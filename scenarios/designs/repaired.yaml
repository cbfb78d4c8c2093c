# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../million_agents.yaml
title: The main scenario on a repaired design
question: >-
  Voting weight is stake alone, the quorum stays at 67 %, and leaders that fail lose their turns.
  Do 150 validators still serve a million agents, and convict three that vote twice?

# Weight for each identity lets an attacker multiply its stake by splitting it.
weights: {stake: 100 %, reputation: 0 %, uptime: 0 %}
# An attacker can raise an adaptive quorum, and then halt the chain with 18 % of the weight.
quorum: {adaptive: false}
# A seat costs nearly the smallest honest stake, so a third of the stake buys 340. Fewer seats would
# let less than a third push honest stake out of the vote, and then halt or fork the chain.
ledger:
  min_stake: 250000
  max_seats: 500
  # If downtime is punished, faulty leaders could otherwise get a validator jailed in one epoch.
  downtime_epochs: 20
  # Absence cannot be proved. With this limit, it never gives 33 % of the stake a third of the weight.
  max_downtime_loss: 1 %
# Many seats with the minimum stake would otherwise slow down every proposal by their number.
network: {sending: by_stake}
consensus:
  # A leader can be late by a whole timer without failing, so the timer is short. The interval keeps
  # about the rate of the documented design, and leaves time for the larger blocks of more seats.
  timer_base: 750 ms
  min_block_interval: 120 ms
  # A faulty leader would otherwise cost two views each time that it is drawn.
  leader_reputation: {}
  # The last leader of an epoch could otherwise choose the seed and the weights of the next draws.
  leader_seed: vrf
  # Honest validators that were jailed would otherwise leave their weight to the attacker for good.
  ask_to_return: true
  # Attackers with many seats can fill every block with operations that change next to nothing.
  max_block_operations: 32
  # Every seat has a place for its late vote, so that none can be crowded out and look absent.
  max_block_attendance: 500
  # A few identities with the minimum stake could otherwise use up the CPU of the next leaders.
  # Peers without a vote could otherwise delay every proposal by their number.
  fair_queueing: {members_first: true}
  shut_out: 10 s
agents:
  # A few hundred agents could otherwise fill the gateways' uplinks with large transactions.
  # With quotas alone, 4 % of the agents could still fill all links for batches.
  admission: {per_agent: {}, transactions: {}}
  # One gateway could otherwise stall the chain by sending its batches slowly to a third of the voters.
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
