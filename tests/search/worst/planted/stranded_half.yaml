# A network for the search for rules. With the planted bug `told_only_by_neighbours`, a validator
# that is a view behind can be kept there. Peers can use up its requests for a certificate, and a
# replay of its old timeout makes each new one look like a first, which only its three neighbours by
# id answer. The attackers are such neighbours.
title: Validators that are a view behind can be kept from catching up
duration: 30 s
network: {delays: {kind: constant, delay: 50 ms}, loss: 0 %}
signatures: {kind: ed25519}
validators:
  count: 10
  placement: [aws:us-east-1]
  stake:
    kind: listed
    amounts: [2000000, 2000000, 2000000, 13500000, 13500000, 13500000, 13500000, 13500000, 13500000, 13500000]
weights: {stake: 100 %, reputation: 0 %, uptime: 0 %}
quorum: {adaptive: false}
consensus:
  timer_base: 1 s
  min_block_interval: 100 ms
  leader_reputation: {}
  leader_seed: vrf
  fair_queueing: {members_first: true}
  shut_out: 10 s
clients: {rate: 20 /s}
