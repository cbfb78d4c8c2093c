# yaml-language-server: $schema=../sim/scenario/schema.json
extends: threats/misrouted_lookups.yaml
title: Disjoint paths against malicious DHT nodes
question: >-
  How many lookups succeed as more DHT nodes misroute them, and how much do disjoint paths help?
  Expected: a single path fails if any of its hops is malicious, so the success rate falls steeply.
  Further paths recover the lookups whose single replica is honest, but no others.

sweep:
  grid:
    adversaries.0.nodes.share: [10 %, 30 %, 50 %]
    agents.directory.routing.disjoint_paths: [1, 2, 4, 8]

waive: [service.lookups]
expect:
  - safety: held
  - {metric: lookup_success, at_least: 10 %}
