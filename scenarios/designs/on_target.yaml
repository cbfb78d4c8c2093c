# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Phase 7, changed to meet its targets
question: >-
  Which changes let Phase 7 meet every target of its document? This version keeps a copy of the
  registry in each region, and goes on without a lost region. Expected: it serves its agents as
  before, and `creto-sim targets designs/on_target` finds all simulated targets met. It does not
  resist the attacks in the findings, for which see `designs/repaired`.

# A lookup that leaves its region takes longer than 10 ms, so each region holds every record.
# The DHT of `phase7` can do that too, with `routing.replicas_per_region`.
agents:
  directory: {routing: {kind: one_hop}, replicas: 5}

# The adaptive quorum rises above the weight that a lost region leaves.
quorum: {adaptive: false}
consensus:
  # Lost validators would otherwise keep their turns as leaders, and each turn would time out.
  leader_reputation: {}
  # Each of them still fails one turn. A shorter timer keeps those pauses within the service level.
  timer_base: 750 ms

# These are the smallest general-purpose types with the 16 cores and the link that `phase7` assumes.
validators:
  machine: {aws: aws:m6i.8xlarge, az: az:Standard_D32s_v5}
