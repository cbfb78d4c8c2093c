# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
extends: ../million_agents.yaml
title: Any one of the fourteen regions of million_agents is lost
question: >-
  The validators of million_agents lose one region after the other, a run each, with ten thousand of
  the agents: does the rest go on in all fourteen, and is nothing committed twice or against another?
duration: 30 s
record: {detail: rounds}
adversaries: []
operations: []

# With the growing timers of million_agents, lost leaders in a row cost 17 s without a commit.
consensus: {timer_backoff: 1}

agents:
  count: 10000

faults:
  - {kind: region_outage, regions: [aws:us-gov-west-1], at: 8 s}

sweep:
  grid:
    faults.0.regions:
      - [aws:us-gov-west-1]
      - [aws:us-gov-east-1]
      - [az:usgovarizona]
      - [az:usgovtexas]
      - [az:usgovvirginia]
      - [aws:us-east-1]
      - [aws:us-west-2]
      - [az:eastus]
      - [az:westus2]
      - [aws:ca-central-1]
      - [aws:eu-central-1]
      - [aws:eu-west-2]
      - [az:uksouth]
      - [az:germanywestcentral]

expect:
  - safety: held
  - liveness: {commit_within: 15 s}
  - {metric: blocks_committed, at_least: 20}
  - {metric: lost_messages, at_most: 0}
