# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Mute leaders with 20 % of the stake, on the recommended design
question: >-
  Two newcomers vote, but as leaders they count no votes and propose nothing. Are half of the
  transactions late? Expected: no, because each is suspended after a failed turn.
duration: 120 s
# Fewer agents make the long run affordable. The pauses delay the transactions, and not the load.
agents: {count: 20000}

adversaries:
  - {kind: mute_leader, nodes: {stake: 20 %, identities: 2}}

expect:
  - safety: held
  - {metric: transactions_served_in_time, at_least: 90 %}
