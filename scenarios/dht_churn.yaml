# yaml-language-server: $schema=../sim/scenario/schema.json
extends: churn.yaml
title: DHT refresh intervals under churn
question: >-
  How often should DHT nodes refresh their routing tables under the churn of the Kad network?
  Expected: stale tables cause more timeouts, while frequent refreshes cost maintenance traffic.
  Three parallel queries (`alpha`) hide most of the timeouts that a single query has to wait for.
duration: 5 s

sweep:
  grid:
    agents.directory.routing.alpha: [1, 3]
    agents.directory.routing.refresh: [5 min, 1 h, 8 h]

service_level: {held: 20 %}
expect:
  - safety: held
  - {metric: lookup_success, at_least: 98 %}
  - {metric: lookup_timeouts, at_least: 1}
  - {metric: directory_latency_p99, at_most: 10 s}
