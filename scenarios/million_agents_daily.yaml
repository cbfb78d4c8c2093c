# yaml-language-server: $schema=../sim/scenario/schema.json
schema: creto-sim/1
extends: million_agents
title: Agents with a daily cycle on 150 validators
question: >-
  What must be bought if the load of `million_agents` rises and falls by half each day, and every
  validator keeps 30 days of history? The cycle is an assumption. Ask with `creto-sim plan`.

validators: {disk: {retention: 30 d}}

agents:
  workload:
    messages: {arrivals: {kind: diurnal, rate: 0.22 /s, amplitude: 50 %, peak: 18 h}}
    transactions: {arrivals: {kind: diurnal, rate: 0.011 /s, amplitude: 50 %, peak: 18 h}}
