# The built-in alert rules, in the form that a scenario uses under `alerts: {rules: ...}`.
# A scenario changes one, or turns it off, under `changes`: `{rule: commits_slow, off: true}`.
#
# `reason` explains the threshold, and `runbook` gives the first step to take. Exported rules carry
# both. Windows last seconds rather than the minutes that operators use, because runs are short and
# simulated clusters commit several times per second.
#
# The times are written for a block interval of at most 500 ms. In a scenario with a slower pace,
# those that stand for a number of blocks grow in proportion: see sim/docs/model/measures.md.

# Validators.

- name: commits_stalled
  severity: critical
  metric: commit_age
  threshold: 3 s
  reason: 3 s, or six block intervals if that is longer; with 150 validators, one failed leader costs 2.3 s
  runbook: replay the gap with creto-sim replay to see who did not vote or propose

- name: commits_slow
  metric: blocks_committed
  over: increase
  window: 5 s
  when: below
  threshold: 2
  reason: a healthy chain commits ten blocks or more in the window, even between continents
  runbook: compare view timeouts and block latency over the same period

- name: view_timeouts
  metric: view_timeouts
  over: increase
  window: 5 s
  threshold: 2
  reason: one crashed leader among seven costs at most two views in a row
  runbook: find the leaders whose views time out; they may be down, slow or partitioned

- name: view_timeout_storm
  severity: critical
  metric: view_timeouts
  over: increase
  window: 10 s
  threshold: 7
  reason: each timeout lengthens the timer by half, so this many mean a long time without progress
  runbook: look for a partition, or for validators that send timeouts too early

- name: timeouts_per_block
  metric: view_timeouts
  per: blocks_committed
  over: increase
  window: 5 s
  threshold: 20 %
  reason: the default threshold for quorum level 1 (quorum.timeouts_per_block)
  runbook: expect the quorum to rise, and find the leaders whose views time out

- name: timeouts_per_block_high
  severity: critical
  metric: view_timeouts
  per: blocks_committed
  over: increase
  window: 5 s
  threshold: 50 %
  reason: the default threshold for quorum level 2 (quorum.timeouts_per_block)
  runbook: find out whether the timeouts are an attack, because the 82 % quorum of level 2 tolerates fewer failed validators

- name: block_latency_high
  metric: block_latency_p99
  threshold: 2 s
  for: 2 s
  reason: four times the latency of 150 validators on two continents, or four block intervals
  runbook: compare the wait for CPUs, the load of uplinks and the certificate latency

- name: certificate_latency_high
  metric: certificate_latency_p99
  threshold: 1 s
  for: 2 s
  reason: twice the certificate latency of 150 validators on two continents
  runbook: look for slow voters, and check the CPU load of the validator that collects the votes

- name: quorum_raised
  metric: quorum_rise
  threshold: 0
  reason: the level rises only after instability or offences
  runbook: read the reason in the table levels

- name: quorum_raised_twice
  severity: critical
  metric: quorum_rise
  threshold: 1
  reason: the quorum has gone from 67 % to 82 %, where just over 18 % of silent weight halts the chain
  runbook: keep validators up; take none down for maintenance

- name: fork_by_equivocation
  severity: critical
  metric: forks
  series: [equivocation, amnesia]
  over: increase
  window: 5 s
  threshold: 0
  reason: no honest leader signs two blocks in one view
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
  reason: committed blocks were undone
  runbook: notify everyone who relied on the orphaned branch

- name: invariant_broken
  severity: critical
  metric: violations
  over: increase
  window: 5 s
  threshold: 0
  reason: no invariant is ever broken in a correct system
  runbook: creto-sim replay RUN shows the first violation

- name: offence_proved
  severity: critical
  metric: offences_proved
  over: increase
  window: 5 s
  threshold: 0
  reason: honest validators are never accused
  runbook: check that the evidence is committed, and isolate the offender

- name: offence_punished
  severity: info
  metric: offences_punished
  over: increase
  window: 5 s
  threshold: 0
  reason: a punishment cannot be undone
  runbook: tell the operator; plan the validator's replacement

- name: stake_slashed
  severity: info
  metric: stake_slashed
  over: increase
  window: 5 s
  threshold: 0
  reason: stake is burned only for offences and for downtime
  runbook: check that the amount matches the penalty for the offence

- name: byzantine_weight
  metric: proven_weight
  threshold: 1 %
  reason: the default threshold for quorum level 1 (quorum.byzantine)
  runbook: find out whether the offenders act together

- name: byzantine_weight_high
  severity: critical
  metric: proven_weight
  threshold: 5 %
  reason: the default threshold for quorum level 2 (quorum.byzantine)
  runbook: treat the offenders as one coalition, and freeze their withdrawals

- name: votes_missed
  metric: missed_weight
  threshold: 10 %
  reason: the default threshold for quorum level 1 (quorum.missed)
  runbook: find who missed votes; they may be down or slow, or leaders may be dropping their late votes

- name: votes_missed_high
  severity: critical
  metric: missed_weight
  threshold: 20 %
  reason: the default threshold for quorum level 2 (quorum.missed)
  runbook: restore the missing validators before the quorum rises

- name: halted_by_one
  severity: critical
  metric: halting_coalition
  when: below
  threshold: 2
  reason: no single validator should be able to halt the chain
  runbook: distribute stake more evenly, or lower the cap on a validator's weight

- name: members_lost
  metric: members_lost
  threshold: 0
  reason: a validator that did not unbond leaves only if it is jailed or loses its stake
  runbook: see who left and why

- name: validators_down
  metric: validators_down
  threshold: 0
  reason: all validators are up in a healthy cluster
  runbook: restart the validator, and check that its persistent state is intact

- name: weight_down
  severity: critical
  metric: weight_down
  threshold: 18 %
  reason: the highest quorum level tolerates only 18 % of silent weight
  runbook: restart the heaviest validators first

- name: validators_behind
  metric: validators_behind
  threshold: 0
  for: 2 s
  reason: a running validator lags only by the blocks in flight; two seconds let a restarted one catch up
  runbook: check that it is syncing; if it is more than consensus.store_blocks behind, it must first fetch a snapshot

- name: operations_refused
  severity: info
  metric: operations_refused
  over: increase
  window: 5 s
  threshold: 0
  reason: operators need to know that an operation had no effect
  runbook: read the reason in the table operations

- name: invalid_signatures
  severity: critical
  metric: invalid_messages
  over: increase
  window: 5 s
  threshold: 0
  reason: links repair bit errors, so a message that does not verify was forged or altered
  runbook: drop the sender's connections, and check the CPU load

- name: peer_shut_out
  severity: critical
  metric: peers_shut_out
  over: increase
  window: 5 s
  threshold: 0
  reason: honest peers send no forged or malformed messages
  runbook: contact the operator of the peer that the alert names, and block its address

- name: peer_flooding
  metric: peer_overflows
  over: increase
  window: 5 s
  threshold: 0
  reason: honest peers do not fill their queues unless the validator is overloaded
  runbook: block the address of the peer that the alert names; if it names most peers, add workers or bandwidth

- name: operations_evicted
  metric: operations_evicted
  over: increase
  window: 5 s
  threshold: 0
  reason: honest operations commit long before their pool is full
  runbook: check whether the account that the alert names sends operations that cannot take effect

- name: proposals_refused
  severity: critical
  metric: proposals_refused
  over: increase
  window: 5 s
  threshold: 0
  reason: honest leaders propose only blocks that the voting rule allows
  runbook: replay the view to see what was wrong with the proposal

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
  reason: batches normally arrive before the blocks that refer to them, with few exceptions
  runbook: check the gateways' uplinks, and look for partitioned links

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
  reason: transport protocols repair ordinary loss, so losing 1 % means a broken link
  runbook: find the link rule or the region that causes the loss

- name: partition_suspected
  severity: critical
  metric: silent_region_pairs
  threshold: 0
  for: 1 s
  reason: between connected regions, some message always arrives within two seconds
  runbook: check routes and security groups between the two regions

- name: cpu_saturated
  metric: cpu_utilisation
  threshold: 80 %
  for: 1 s
  reason: waiting times grow without bound as the load nears 100 % (M/M/c queue)
  runbook: add workers, or reduce the signatures per certificate

- name: uplink_saturated
  metric: uplink_utilisation
  threshold: 80 %
  for: 1 s
  reason: a leader must send its certificate to all validators before their view timers expire
  runbook: broadcast by tree or gossip (consensus.dissemination), or raise the bandwidth

- name: downlink_saturated
  metric: downlink_utilisation
  threshold: 80 %
  for: 1 s
  reason: the votes of all validators arrive at once
  runbook: raise the bandwidth, or the share of it that is reserved for consensus

- name: batches_saturated
  metric: batch_utilisation
  threshold: 90 %
  for: 1 s
  reason: every transaction batch goes to every validator, and waiting times grow as the load nears 100 %
  runbook: spread the agents over more gateways, or give batches more bandwidth; creto-sim capacity names the bottleneck

- name: verification_backlog
  metric: verification_wait
  threshold: 200 ms
  for: 1 s
  reason: half of the shortest view timer in the shipped scenarios
  runbook: look for a flood of signatures

- name: keys_out_of_reach
  severity: critical
  metric: keys_out_of_reach
  threshold: 0
  reason: a validator that cannot sign cannot vote, so it is effectively down
  runbook: check the key service's status, and add up the weight that can still sign

- name: signatures_slow
  metric: signature_wait
  threshold: 100 ms
  for: 1 s
  reason: half of the shortest interval between blocks in the larger scenarios
  runbook: compare the request rate with the key service's quota

- name: disks_struck
  metric: disks_struck
  threshold: 0
  reason: a validator that cannot write to its disk must not vote
  runbook: check whether the disk is slow, failing or full

- name: replication_behind
  metric: replication_age
  threshold: 5 min
  for: 10 s
  reason: replication lag has used a third of the recovery point objective of 15 min
  runbook: compare the region's write rate with the bandwidth of its replication stream, and look for partitions

- name: recovery_point_missed
  severity: critical
  metric: replication_age
  threshold: 15 min
  reason: losing the region now would miss the recovery point objective of 15 min
  runbook: give replication more bandwidth or write less, and avoid a failover until it has caught up

- name: access_denied
  metric: audit_records
  series: [denied]
  over: increase
  window: 5 s
  threshold: 5
  reason: staff are denied access now and then, but many denials suggest that somebody is probing
  runbook: read the audit records of the actor

- name: privileged_act_failed
  metric: audit_records
  series: [failed]
  over: increase
  window: 5 s
  threshold: 0
  reason: an action that was authorised should succeed
  runbook: read the audit record to see which replica and which step failed

# Agents.

- name: gateways_down
  severity: critical
  metric: gateways_down
  threshold: 0
  reason: the agents of a failed gateway are using their secondary gateway
  runbook: restart the gateway, and watch the load of the others

- name: agent_messages_dropped
  metric: agent_dropped
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 2 %
  reason: the network drops less than 1 % of the messages in the shipped scenarios
  runbook: read the reasons in the table traffic

- name: agents_rate_limited
  metric: agent_tries_lost
  series: [rate_limited]
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 1 %
  reason: a planned load stays within the rate limits
  runbook: find the agents that send so much

- name: agent_over_quota
  metric: agent_over_quota
  over: increase
  window: 5 s
  threshold: 10
  reason: one refused request and its retries stay below this
  runbook: revoke the registration of the agent that the alert names, or raise the quota

- name: agent_retries_high
  metric: agent_retries
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 10 %
  reason: each retry adds load, and 10 % of retries can start a retry storm
  runbook: look for gateways that are down, and for lossy or blocked links

- name: queues_full
  metric: agent_tries_lost
  series: [ingress_full, uplink_full, downlink_full, egress_full]
  over: increase
  window: 5 s
  threshold: 0
  reason: queues are sized for bursts of the offered load
  runbook: add servers, or admit fewer requests

- name: station_saturated
  metric: station_utilisation
  threshold: 90 %
  for: 1 s
  reason: waiting times grow without bound as the load nears 100 % (M/M/c queue)
  runbook: run creto-sim capacity to find the resource that needs more capacity

- name: station_queue_long
  metric: station_queue
  threshold: 20000
  for: 1 s
  reason: at 20 us per message, such a queue holds nearly half a second of work
  runbook: find the burst; add servers

- name: request_latency_high
  metric: request_latency_p99
  series: [lookup_id, lookup_capability, transaction]
  threshold: 5 s
  for: 2 s
  reason: ten times the latency between two regions, or ten block intervals; agents start to retry before that
  runbook: look in the table stations for the stage at which requests wait

- name: message_latency_high
  metric: request_latency_p50
  series: [message]
  threshold: 1 s
  for: 2 s
  reason: three times the latency between the farthest regions; the 99th percentile includes time stored for offline agents
  runbook: look in the table stations for the stage at which requests wait

- name: lookups_failing
  metric: lookups_failed
  series: [not_found, timed_out]
  per: lookups
  over: increase
  window: 5 s
  threshold: 2 %
  reason: in a healthy DHT, fewer than 1 % of the lookups fail
  runbook: look for churn, partitions or malicious DHT nodes

- name: lookups_poisoned
  severity: critical
  metric: lookups_failed
  series: [poisoned]
  over: increase
  window: 5 s
  threshold: 0
  reason: a forged answer can only come from an attacker
  runbook: raise the number of disjoint paths, and evict the attacker's nodes

- name: lookup_timeouts_high
  metric: lookup_timeouts
  per: lookup_rpcs
  over: increase
  window: 5 s
  threshold: 20 %
  reason: refreshing routing tables normally keeps stale contacts below 20 %
  runbook: refresh tables more often; look at churn

- name: answers_stale
  metric: registry_stale
  per: registry_reads
  over: increase
  window: 5 s
  threshold: 5 %
  reason: replication lag normally affects only a few percent of the reads
  runbook: read from a quorum, or find the slow replica

- name: registry_without_quorum
  severity: critical
  metric: registry_no_quorum
  over: increase
  window: 5 s
  threshold: 0
  reason: shards have replicas in other regions
  runbook: bring replicas back; their shards are unavailable until then

- name: registrations_refused
  metric: registrations_limited
  per: registrations
  over: increase
  window: 5 s
  threshold: 5 %
  reason: limits are set above the planned rate
  runbook: find the gateways concerned; a flood usually comes through a few

- name: registrations_lost
  severity: critical
  metric: registrations_lost
  over: increase
  window: 5 s
  threshold: 0
  reason: an acknowledged registration must survive the loss of a host
  runbook: ask the agents to register again, and add replicas

- name: shards_taken_over
  severity: info
  metric: shards_taken_over
  over: increase
  window: 5 s
  threshold: 0
  reason: shards move only when a host fails or returns
  runbook: watch the load of the new hosts

- name: agents_move
  severity: info
  metric: agents_re_homed
  per: agent_messages
  over: increase
  window: 5 s
  threshold: 1 %
  reason: agents move when their gateway is gone
  runbook: follow the advice for the alert gateways_down

- name: messages_unaccounted
  severity: critical
  metric: unaccounted_messages
  threshold: 0
  reason: every message is delivered, dropped or still in flight
  runbook: this is a bug in the simulator; please report it
