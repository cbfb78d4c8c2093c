# yaml-language-server: $schema=../../sim/scenario/schema.json
title: "Drill: stale DHT routing tables"
question: >-
  Do the alerts report failing lookups? The agents form a DHT whose routing tables are refreshed
  once per hour, and each record has one replica. Two fifths of them accept no connections, as
  behind a NAT, and two of six gateways crash and restart. Expected: alerts report lookups that time
  out on such contacts, and lookups that fail. Every message is accounted for.
# At least these alerts fire: lookups_failing and lookup_timeouts_high.
seed: 1
duration: 16 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 6, placement: {aws:us-gov-west-1: 2, aws:us-gov-east-1: 2, az:usgovtexas: 2}}
consensus: {timer_base: 2 s, min_block_interval: 250 ms, epoch_blocks: 20}

agents:
  count: 3000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovtexas]
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.5 /s}}
    lookups:
      by_id: {arrivals: {kind: poisson, rate: 0.1 /s}}
  directory:
    replicas: 1  # With three, nearly every lookup reaches another replica in time.
    routing: {kind: hierarchical, refresh: 1 h, nodes: {kind: agents, undialable: 40 %}}

faults:
  - {kind: crash, nodes: {ids: [0, 5]}, at: 5 s, until: 9 s}

service_level: {messages: 85 %, lookups: 85 %}
expect:
  - safety: held
  - {metric: lookup_success, at_most: 98 %}
  - {metric: lost_messages, at_most: 0}
