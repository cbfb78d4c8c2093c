# The alert rules that ship, written as rules are in a scenario under `alerts: {rules: ...}`.
# A scenario changes one, or leaves it out, under `changes`: `{rule: commits_slow, off: true}`.
#
# `reason` says why the threshold is what it is, `runbook` what to do first: dashboards and exported
# rules show both. Windows are of seconds, where operators' are of minutes: runs are short, and
# simulated clusters decide several times a second.
#
# The times are written for a block interval of at most 500 ms. In a scenario with a slower pace,
# those that stand for a number of blocks grow in proportion: see sim/docs/alerts.md.

# Validators.

- name: commits_stalled
  severity: critical
  metric: commit_age
  threshold: 3 s
  reason: 3 s, or six block intervals if longer; one lost leader costs 2.3 s with 150 validators
  runbook: "creto-sim replay the gap: who did not vote, who did not propose"

- name: commits_slow
  metric: blocks_committed
  over: increase
  window: 5 s
  when: below
  threshold: 2
  reason: a healthy chain commits ten blocks or more in the window, even between continents
  runbook: compare view timeouts and latency of blocks over the same time

- name: view_timeouts
  metric: view_timeouts
  over: increase
  window: 5 s
  threshold: 2
  reason: one crashed leader of seven costs at most two views in a row
  runbook: "see whose views time out: leaders down, slow, or cut off"

- name: view_timeout_storm
  severity: critical
  metric: view_timeouts
  over: increase
  window: 10 s
  threshold: 7
  reason: with timers that grow by half, more means that nobody makes progress for long
  runbook: look for a partition, or for timeouts that are spoken too early

- name: timeouts_per_block
  metric: view_timeouts
  per: blocks_committed
  over: increase
  window: 5 s
  threshold: 20 %
  reason: what calls for quorum level 1 by default (quorum.timeouts_per_block)
  runbook: expect the level to rise; find the leaders that fail

- name: timeouts_per_block_high
  severity: critical
  metric: view_timeouts
  per: blocks_committed
  over: increase
  window: 5 s
  threshold: 50 %
  reason: what calls for quorum level 2 by default (quorum.timeouts_per_block)
  runbook: weigh the liveness that level 2 costs against the attack

- name: block_latency_high
  metric: block_latency_p99
  threshold: 2 s
  for: 2 s
  reason: four times what 150 validators on two continents need, or four block intervals
  runbook: compare wait for processors, uplinks and certificate latency

- name: certificate_latency_high
  metric: certificate_latency_p99
  threshold: 1 s
  for: 2 s
  reason: twice what 150 validators on two continents need
  runbook: look for slow voters and a busy collector

- name: quorum_raised
  metric: quorum_rise
  threshold: 0
  reason: the level rises for instability or offences only
  runbook: read the reason in the table of levels

- name: quorum_raised_twice
  severity: critical
  metric: quorum_rise
  threshold: 1
  reason: from 67 % to 82 %, where a silence of 18 % halts the chain
  runbook: keep validators up; take none down for maintenance

- name: fork_by_equivocation
  severity: critical
  metric: forks
  series: [equivocation, amnesia]
  over: increase
  window: 5 s
  threshold: 0
  reason: no honest leader signs two blocks of a view
  runbook: collect the evidence; expect slashing

- name: fork_finality
  severity: critical
  metric: forks
  series: [finality]
  over: increase
  window: 5 s
  threshold: 0
  reason: "two conflicting commits: safety is broken"
  runbook: stop acting on commits; compare the proofs

- name: reconciled
  severity: critical
  metric: reconciliations
  over: increase
  window: 5 s
  threshold: 0
  reason: commits were undone
  runbook: tell who relied on the orphaned branch

- name: invariant_broken
  severity: critical
  metric: violations
  over: increase
  window: 5 s
  threshold: 0
  reason: monitors stay silent in a correct system
  runbook: creto-sim replay RUN shows the first violation

- name: offence_proved
  severity: critical
  metric: offences_proved
  over: increase
  window: 5 s
  threshold: 0
  reason: honest validators are never accused
  runbook: watch that the evidence is committed; isolate the offender

- name: offence_punished
  severity: info
  metric: offences_punished
  over: increase
  window: 5 s
  threshold: 0
  reason: a punishment is final
  runbook: tell the operator; plan the validator's replacement

- name: stake_slashed
  severity: info
  metric: stake_slashed
  over: increase
  window: 5 s
  threshold: 0
  reason: stake is burned for offences only
  runbook: check that the amount is what the offence costs

- name: byzantine_weight
  metric: proven_weight
  threshold: 1 %
  reason: what calls for quorum level 1 by default (quorum.byzantine)
  runbook: find out whether the offenders belong together

- name: byzantine_weight_high
  severity: critical
  metric: proven_weight
  threshold: 5 %
  reason: what calls for quorum level 2 by default (quorum.byzantine)
  runbook: treat it as one coalition; freeze its withdrawals

- name: votes_missed
  metric: missed_weight
  threshold: 10 %
  reason: what calls for quorum level 1 by default (quorum.missed)
  runbook: "see who missed: down, slow, or robbed of late votes"

- name: votes_missed_high
  severity: critical
  metric: missed_weight
  threshold: 20 %
  reason: what calls for quorum level 2 by default (quorum.missed)
  runbook: bring validators back before the level rises

- name: halted_by_one
  severity: critical
  metric: halting_coalition
  when: below
  threshold: 2
  reason: no single validator may be able to halt the chain
  runbook: spread stake; lower the cap on weight

- name: members_lost
  metric: members_lost
  threshold: 0
  reason: a validator that did not unbond leaves only by jail or by losing its stake
  runbook: see who left and why

- name: validators_down
  metric: validators_down
  threshold: 0
  reason: all are up in a healthy cluster
  runbook: restart it; check that it kept what it persisted

- name: weight_down
  severity: critical
  metric: weight_down
  threshold: 18 %
  reason: the highest level stands a silence of 18 %
  runbook: restart the heaviest first

- name: validators_behind
  metric: validators_behind
  threshold: 0
  for: 2 s
  reason: who is up is at most the blocks in flight behind; two seconds let a restart catch up
  runbook: see whether it syncs; a store too short cannot help it

- name: operations_refused
  severity: info
  metric: operations_refused
  over: increase
  window: 5 s
  threshold: 0
  reason: operators see that an operation had no effect
  runbook: read the reason in the table of operations

- name: invalid_signatures
  severity: critical
  metric: invalid_messages
  over: increase
  window: 5 s
  threshold: 0
  reason: links repair bit errors; what does not verify was forged or altered
  runbook: drop the sender's connections; look at the processors' load

- name: proposals_refused
  severity: critical
  metric: proposals_refused
  over: increase
  window: 5 s
  threshold: 0
  reason: honest leaders propose what the vote rule allows
  runbook: "replay the view: what was wrong with the proposal"

- name: old_epoch_active
  metric: old_epoch_timeouts
  over: increase
  window: 5 s
  threshold: 0
  reason: a validator that times out in an ended epoch has fallen behind or follows another history
  runbook: "find the sender: let a member catch up, and treat a former member as a long-range attack"

- name: payloads_missing
  metric: votes_withheld
  series: [payload_missing]
  over: increase
  window: 5 s
  threshold: 50
  reason: batches arrive before the blocks that name them, but for single stragglers
  runbook: "look at dissemination: uplinks of gateways, cut links"

- name: queue_overflow
  metric: queue_overflows
  over: increase
  window: 5 s
  threshold: 0
  reason: bounded queues are sized for the offered load; late votes are bounded on purpose
  runbook: look for spam, or raise mempool limits

- name: messages_lost
  metric: consensus_lost
  per: consensus_messages
  over: increase
  window: 5 s
  threshold: 1 %
  reason: "transports repair loss: a hundredth is a broken link"
  runbook: find the link rule or the region

- name: partition_suspected
  severity: critical
  metric: silent_region_pairs
  threshold: 0
  for: 1 s
  reason: regions that send always hear something within two seconds
  runbook: check routes and security groups between the two

- name: cpu_saturated
  metric: cpu_utilisation
  threshold: 80 %
  for: 1 s
  reason: waits grow without bound towards full load (M/M/c)
  runbook: more workers, or fewer signatures a certificate

- name: uplink_saturated
  metric: uplink_utilisation
  threshold: 80 %
  for: 1 s
  reason: a leader's certificate has to leave before its timer ends
  runbook: use a tree or gossip; raise the bandwidth

- name: downlink_saturated
  metric: downlink_utilisation
  threshold: 80 %
  for: 1 s
  reason: votes of 150 come in at once
  runbook: raise the bandwidth or the share of consensus

- name: batches_saturated
  metric: batch_utilisation
  threshold: 90 %
  for: 1 s
  reason: every batch of transactions goes to every validator, and waits grow towards full load
  runbook: spread the agents over more gateways, or widen the lane; creto-sim capacity names it

- name: verification_backlog
  metric: verification_wait
  threshold: 200 ms
  for: 1 s
  reason: half of the shortest view timer in the scenarios
  runbook: look for a flood of signatures

- name: keys_out_of_reach
  severity: critical
  metric: keys_out_of_reach
  threshold: 0
  reason: "who cannot sign cannot vote: it is as good as down"
  runbook: check the key service's status; count the weight that is left

- name: signatures_slow
  metric: signature_wait
  threshold: 100 ms
  for: 1 s
  reason: half of the shortest interval between blocks in the larger scenarios
  runbook: compare the request rate with the key service's quota

- name: disks_struck
  metric: disks_struck
  threshold: 0
  reason: who cannot persist must not vote
  runbook: see whether it is slow, failing or full; make room

- name: replication_behind
  metric: replication_age
  threshold: 5 min
  for: 10 s
  reason: a third of what may be lost is lost already (RPO of 15 min)
  runbook: compare what the region writes with what its stream carries; look for cut links

- name: recovery_point_missed
  severity: critical
  metric: replication_age
  threshold: 15 min
  reason: a loss of the region now would cost more than the RPO of 15 min
  runbook: widen the stream or write less; lose no region before it has caught up

- name: access_denied
  metric: audit_records
  series: [denied]
  over: increase
  window: 5 s
  threshold: 5
  reason: staff is denied now and then; many denials are somebody who tries
  runbook: read the audit records of the actor

- name: privileged_act_failed
  metric: audit_records
  series: [failed]
  over: increase
  window: 5 s
  threshold: 0
  reason: what was allowed should have been done
  runbook: "read the record's detail: which replica, which step"

# Agents.

- name: gateways_down
  severity: critical
  metric: gateways_down
  threshold: 0
  reason: its agents are on their secondary gateway
  runbook: restart it; watch the load of the others

- name: agent_messages_dropped
  metric: agent_dropped
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 2 %
  reason: what the network loses for good stays below a hundredth in the committed scenarios
  runbook: read the reasons in the table of traffic

- name: agents_rate_limited
  metric: agent_drops
  series: [rate_limited]
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 1 %
  reason: a planned load stays within the buckets
  runbook: find who sends so much

- name: agent_retries_high
  metric: agent_retries
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 10 %
  reason: each retry is load; a tenth feeds a storm
  runbook: look at gateways that are down, and at links

- name: queues_full
  metric: agent_tries_lost
  series: [ingress_full, uplink_full, downlink_full, egress_full]
  over: increase
  window: 5 s
  threshold: 0
  reason: queues are sized for bursts of the offered load
  runbook: add servers, or admit less

- name: station_saturated
  metric: station_utilisation
  threshold: 90 %
  for: 1 s
  reason: waits grow without bound towards full load (M/M/c)
  runbook: the capacity study names the station to relieve

- name: station_queue_long
  metric: station_queue
  threshold: 20000
  for: 1 s
  reason: at 20 us a message it is nearly half a second of work
  runbook: find the burst; add servers

- name: request_latency_high
  metric: request_latency_p99
  series: [lookup_id, lookup_capability, transaction]
  threshold: 5 s
  for: 2 s
  reason: ten times what a region pair takes, or ten block intervals; retries begin before
  runbook: "see which stage waits: the table of stations"

- name: message_latency_high
  metric: request_latency_p50
  series: [message]
  threshold: 1 s
  for: 2 s
  reason: three times what the farthest regions take; the p99 counts time in store
  runbook: "see which stage waits: the table of stations"

- name: lookups_failing
  metric: lookups_failed
  series: [not_found, timed_out]
  per: lookups
  over: increase
  window: 5 s
  threshold: 2 %
  reason: a healthy DHT finds all but a hundredth
  runbook: look for churn, cut links, or nodes that lie

- name: lookups_poisoned
  severity: critical
  metric: lookups_failed
  series: [poisoned]
  over: increase
  window: 5 s
  threshold: 0
  reason: an answer that was made up comes from an attacker
  runbook: raise the number of disjoint paths; evict the ids

- name: lookup_timeouts_high
  metric: lookup_timeouts
  per: lookup_rpcs
  over: increase
  window: 5 s
  threshold: 20 %
  reason: a fifth of stale contacts is what refreshing allows
  runbook: refresh tables more often; look at churn

- name: answers_stale
  metric: registry_stale
  per: registry_reads
  over: increase
  window: 5 s
  threshold: 5 %
  reason: replication lag shows in a few of a hundred reads at most
  runbook: read from a quorum, or find the slow replica

- name: registry_without_quorum
  severity: critical
  metric: registry_no_quorum
  over: increase
  window: 5 s
  threshold: 0
  reason: shards have replicas in other regions
  runbook: bring replicas back; shards are unavailable meanwhile

- name: registrations_refused
  metric: registrations_limited
  per: registrations
  over: increase
  window: 5 s
  threshold: 5 %
  reason: limits are set above the planned rate
  runbook: find the gateways; a flood comes through few

- name: registrations_lost
  severity: critical
  metric: registrations_lost
  over: increase
  window: 5 s
  threshold: 0
  reason: what was acknowledged must outlive a host
  runbook: ask the agents to register again; raise replicas

- name: shards_taken_over
  severity: info
  metric: shards_taken_over
  over: increase
  window: 5 s
  threshold: 0
  reason: a host is gone or back
  runbook: watch the load of the new hosts

- name: agents_move
  severity: info
  metric: agents_re_homed
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 1 %
  reason: agents move when their gateway is gone
  runbook: see gateways_down

- name: messages_unaccounted
  severity: critical
  metric: unaccounted_messages
  threshold: 0
  reason: every message ends or is under way
  runbook: "an error of the simulator: report it"
