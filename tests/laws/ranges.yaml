# The ranges of the laws' scenarios, in the notation of sim/search/fuzz/ranges.yaml: a list means
# one of its items. They keep a run to about a tenth of a CPU-second.

protocol:
  - {kind: pbft}
  - {kind: hotstuff}
  - {kind: tendermint}
  - {kind: streamlet}
  - {kind: simplex}
  - {kind: mysticeti}
  - {kind: bullshark}
  - {kind: tusk}
pbft_options: {kind: pbft, empty_blocks: [true, false], one_at_a_time: [true, false]}

consensus:
  timer_base: [300 ms, 400 ms, 600 ms]
  min_block_interval: [100 ms, 150 ms, 200 ms]
  leader: [weighted, reshuffled]

plain:  # the scenario to which the features of a pair are added
  duration: [2 s, 3 s]
  record: {detail: messages, sample: 100 %}
  signatures: {kind: [ed25519, ed25519, ml-dsa-87]}
  validators: {count: [4, 4, 5], workers: {consensus: [1, 1, 2], agents: 1 to 2}}
  network:
    bandwidth: [20 Mbit/s, 200 Mbit/s]
    delays: [{kind: constant, delay: [20 ms, 40 ms]}, {kind: normal, mean: 30 ms, deviation: 4 ms}]
retransmission: {max_timeout: [500 ms, 120 s], buffer: [20 kB, 4 MB]}
reconnect: {give_up_after: [300 ms, 1 s], every: [100 ms, 1 s]}
light_clients: {rate: 200 /s, size: [512 B, 2 kB]}
throttle: {kind: throttle, bandwidth_left: [0.01 %, 5 %]}
newcomers: {kind: [silent, double_vote], nodes: {identities: 1 to 2, stake: [10 %, 25 %]}}

dissemination:
  - {kind: tree, fanout: 2}
  - {kind: gossip, fanout: 3}
  - {kind: mesh, fanout: 3}
overlays:
  - {kind: coded, chunks: 8, redundancy: 2}
  - {kind: coded, chunks: 12, redundancy: 1.5, relays: evenly}
  - {kind: mesh, graph: {generator: small_world, degree: 2, rewired: 20 %}}
  - {kind: mesh, graph: {generator: scale_free, degree: 2}}
over_a_graph:
  - {kind: mesh}
  - {kind: mesh, flush: 5 ms}
  - {kind: coded, chunks: 8, redundancy: 2}
edge_bandwidths: [1 Mbit/s, 5 Mbit/s, 100 Mbit/s, 1 Gbit/s]

network:
  bandwidth: [10 Mbit/s, 50 Mbit/s, 200 Mbit/s, 1 Gbit/s]
  consensus_share: [20 %, 50 %, 50 %, 80 %]
  loss: [0 %, 10 ppm, 10 ppm, 1 %]

delays:
  - {kind: constant, delay: [10 ms, 20 ms, 40 ms]}
  - {kind: normal, mean: 30 ms, deviation: 4 ms}
  - {kind: regional, edition: 2025}

tunnels: {bandwidth: [2 Mbit/s, 10 Mbit/s, 100 Mbit/s], between: [regions, providers]}

workers: {consensus: 1 to 2, agents: 1 to 3}

machine_limits:
  - {max_connections: [8, 100]}
  - {disk: {write_per_second: [200 kB, 100 MB]}}

clients:
  always: {rate: [200 /s, 1000 /s, 4000 /s], size: [200 B, 512 B, 2 kB]}
  sometimes:
    batches:
      - {size: [50 kB, 500 kB], age: [100 ms, 200 ms], acknowledged: maybe}
      - {size: 100 kB, age: 150 ms, acknowledged: maybe, tcp: {nagle: maybe}}
    costs: {verify: [0 s, 50 us, 500 us], execute: [0 s, 0 s, 300 us], delay: [0 s, 30 ms]}
    mempool: [100, 2000, 100000]

workload:
  messages:
    arrivals:
      - {kind: poisson, rate: [1 /s, 3 /s]}
      - {kind: bursts, rate: 1 /s, burst_rate: 5 /s, calm: 1 s, burst: 500 ms}
    size: [512 B, 5 kB, 50 kB]
    destinations: {kind: [uniform, zipf], locality: [0 %, 50 %, 95 %]}
  transactions:
    arrivals: [{kind: poisson, rate: [0.5 /s, 2 /s]}, {kind: closed_loop, think: 300 ms}]
    size: [5 kB, 20 kB]
  lookups: {by_id: {arrivals: {kind: poisson, rate: 0.5 /s}}}
  registrations: {arrivals: {kind: poisson, rate: 0.2 /s}}

agents:  # each of these only sometimes
  sessions: {kind: weibull, on_shape: 1, on_scale: 3 s, off_shape: 1, off_scale: 1 s}
  admission: {rate: [20 /s, 200 /s], burst: 10}
  ingress: {servers: 1 to 2, service: [1 ms, 20 ms], queue: [10, 1000]}
  egress: {servers: 1 to 2, service: [1 ms, 20 ms], queue: [10, 1000]}
  retries: {timeout: [200 ms, 500 ms], limit: 1 to 3}
  failover: {detection: 200 ms, jitter: 200 ms, timeout: 300 ms, order: [nearest, random]}
  store: {messages_per_agent: [1, 100], ttl: [500 ms, 5 min]}
  transaction_batch: {age: [100 ms, 200 ms]}

execution: {servers: 1 to 2, service: [1 ms, 50 ms]}

transaction_budget: {link_share: [1 %, 60 %], burst: [10 ms, 4 s], saved: [5 kB, 50 kB]}

batch_paths:
  - {transaction_relays: {timeout: [100 ms, 200 ms]}}
  - {transaction_fanout: 2}

batch_certificates:
  - {fetch_timeout: [100 ms, 500 ms]}
  - {signatures: {kind: [bls, ed25519]}}

routing:
  - {kind: kademlia, k: 2, nodes: {kind: [gateways, agents]}}
  - {kind: hierarchical, k: 2, nodes: {kind: routers}}

link_faults:
  - {kind: link_loss, probability: [30 %, 100 %]}
  - {kind: link_delay, amount: 50 ms to 1 s}
  - {kind: link_duplication, probability: 50 %}
  - {kind: link_corruption, probability: [30 %, 100 %]}

disk_faults:
  - {kind: slow_disk, write: 1 ms to 200 ms}
  - {kind: failing_disk, share: [30 %, 100 %]}
  - {kind: full_disk}

lost_data: {kind: amnesia_crash, at: 300 ms to 1 s, until: 1100 ms to 1500 ms}

agent_faults:
  - {kind: overload_burst, factor: [2, 4]}
  - {kind: mass_disconnect, share: [30 %, 100 %], register: maybe}

agent_attacks:
  - kind: agent_spam
    agents: {random: 1 to 4}
    what: [messages, transactions, lookups]
    rate: [10 /s, 30 /s]
    size: [5 kB, 100 kB]
  - {kind: registration_flood, agents: {random: 1 to 4}, rate: 20 /s}
  - {kind: lying_host, hosts: {random: 1}, lie: deny}

routing_attacks:
  - {kind: [lookup_drop, lookup_misroute], nodes: {share: 30 %}}

# In each of these, one resource can carry about 40 % of the load, and all others are wide.
saturated:
  - network: [{bandwidth: 20 Mbit/s, lanes: isolated}, {bandwidth: 10 Mbit/s}]
    clients: {rate: 2000 /s, size: 2 kB, batches: {size: 20 kB, age: 100 ms, acknowledged: maybe}}
  - network: [{bandwidth: 40 Mbit/s, lanes: isolated}, {bandwidth: 20 Mbit/s}]
    consensus: {max_block_transactions: 200, timer_base: 2 s}
    clients: {rate: 5000 /s, size: 2 kB}
  - validators: {workers: {agents: 1}}
    clients: {rate: 2500 /s, costs: {verify: 1 ms}, batches: {size: 20 kB, age: 100 ms}}
  - clients: {rate: 2500 /s, costs: {verify: 0 s, execute: 1 ms}}
  - consensus: {max_block_transactions: 50}
    clients: {rate: 6000 /s, size: 100 B}
  - agents:
      ingress: {servers: 1, service: 50 ms}
      workload: {messages: {arrivals: {kind: poisson, rate: 5 /s}}}
  - agents:
      egress: {servers: 1, service: 50 ms}
      workload: {messages: {arrivals: {kind: poisson, rate: 5 /s}}}
  - agents:
      directory: {servers: 1, service: 50 ms, timeout: 10 s}
      workload: {registrations: {arrivals: {kind: poisson, rate: 5 /s}}}
  - network: {bandwidth: 24 Mbit/s, dissemination_share: 90 %, lanes: isolated}
    agents: {workload: {messages: {arrivals: {kind: poisson, rate: 5 /s}, size: 10 kB}}}
  - network:
      - {bandwidth: 48 Mbit/s, dissemination_share: 10 %, lanes: isolated}
      - {bandwidth: 3 Mbit/s}
    agents:
      transaction_batch: {age: 100 ms}
      workload: {transactions: {arrivals: {kind: poisson, rate: 5 /s}, size: 5 kB}}

recovery:  # A lost region runs at its standby site about a second later.
  standby: [warm, warm, backup]
  state: 1 MB
  checks_every: 1 s
  checks_failed: 1
  decision: {kind: fixed, value: 50 ms}
  promotion: {kind: fixed, value: [50 ms, 200 ms]}
  routing_ttl: [0 s, 100 ms]
fail_back: {kind: fixed, value: [50 ms, 300 ms]}
records: {at: 0 s, rate: [100 kbit/s, 5 Mbit/s]}

rollout:
  kind: rollout
  at: 0 s to 500 ms
  downtime: [100 ms, 300 ms]
  strategy:
    - {kind: rolling, wave: 1 to 2, pause: [0 s, 100 ms]}
    - {kind: blue_green}
    - {kind: canary, share: 25 %, bake: 300 ms, wave: 2}
bad_versions:
  - {bad_version: {factor: [2, 50]}}
  - {bad_version: {noticed_after: 300 ms}}
  - {bad_version: {}, abort_on: {no_commit_for: 1 s}}

operations:
  - {kind: top_up, amount: [100000, 3000000]}
  - {kind: unbond, amount: [100000, 1000000]}
  - {kind: unjail}

compliance:
  audit: {keeper: 0 to 3, witnesses: {random: 2}, gossip: maybe, inspect_every: 1 s}
  data: {subjects: 20, requests: {access: 2 /s, erasure: [1 /s, 4 /s]}, retry: 100 ms}
insiders: {kind: [edit, truncate, split_view], at: 1 s}
