# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: The recommended design
question: >-
  Does Phase 7 still serve a million agents with our recommended changes? The changes let it survive
  a region outage and resist the known attacks. Expected: 99 % of requests are served within 5
  seconds. `creto-sim targets designs/recommended` checks all targets.

# 1. Vote by stake alone, so that Sybil identities gain no voting power.
weights: {stake: 100 %, reputation: 0 %, uptime: 0 %}

# 2. Fix the quorum at 67 %. An outage or an attacker can raise the adaptive one out of reach.
quorum: {adaptive: false}

# 3. Bound the validator set. A third of the stake buys 340 seats, so fewer than 500 would let an
#    attacker displace honest validators.
ledger:
  min_stake: 250000
  max_seats: 500
  # These two matter only if you slash for downtime, which attackers can frame others for.
  downtime_epochs: 20
  max_downtime_loss: 1 %

consensus:
  # 4. Skip failed leaders, and limit the delay that a late one can cause.
  leader_reputation: {}
  timer_base: 400 ms
  timer_backoff: 1.1
  min_block_interval: 120 ms
  # 5. Elect each leader in secret, so that nobody can choose the next ones or aim at them.
  leader_seed: hash_chain
  # 6. Limit the effect of floods and padded blocks.
  fair_queueing: {members_first: true}
  shut_out: 10 s
  max_block_operations: 8
  max_block_attendance: 50  # Raise it to `max_seats` if you slash for downtime.
  # Jailed validators rejoin, so that their weight does not pass to an attacker permanently.
  ask_to_return: true
network:
  sending: by_stake
  connections:
    # Use BBR, and keep connections open. With Linux's defaults, a leader's proposal takes five
    # extra round trips in slow start, and CUBIC gives a standby a third of the bandwidth it needs.
    congestion_control: bbr
    slow_start: null
    # A single connection to a standby falls behind at a daily peak of 1.5 times the mean load.
    streams: 2
    # Replace stalled connections, since TCP's backoff would hide the end of a partition.
    reconnect: {give_up_after: 5 s}

agents:
  # 7. Limit spam, per agent and per gateway.
  admission: {per_agent: {}, transactions: {}}
  # 8. Propose only batches that the votes for the previous block certify as available.
  batch_certificates: {in_votes: true}
  # 9. Send each batch once to each region, which cuts the traffic between the clouds.
  transaction_relays: {}
  directory:
    # 10. Keep replicas in every region's ring of the hierarchical DHT, so that lookups stay local.
    routing: {replicas_per_region: 3}
    # 11. Write without a quorum. A tenth of the records have two of their three global replicas in
    #     any given region, and their agents could not fail over while it is partitioned.
    writes: one
    # 12. Compare the answers of two replicas, so that one host can neither deny nor roll back a
    #     record. Reads time out on a restarting host, so upgrade one per region and minute.
    reads: best_of_two
    # 13. Keep most registrations for known agents, so that a flood cannot block their failover.
    registration_limits: {reserve: 90 %}
  # Agents return to their own region once it has recovered.
  failover: {failback: 1 min}
  # Four cores fall behind if a transaction takes 500 us to execute, instead of the assumed 100.
  execution: {servers: 8}

validators:
  machine: {aws: aws:m6i.8xlarge, az: az:Standard_D32s_v5}
