# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Phase 7 tuned to meet its targets
question: >-
  Which changes let Phase 7 meet every target in its design document? This version replicates the
  registry in every region and survives a region outage. Expected: it serves its agents as before,
  and `creto-sim targets designs/on_target` reports that all simulated targets are met. It does not
  resist the attacks in the findings; `designs/repaired` has those mitigations.

# A lookup that leaves its region takes longer than 10 ms, so each region stores every record.
# The DHT of `phase7` can do that too, with `routing.replicas_per_region`.
agents:
  directory: {routing: {kind: one_hop}, replicas: 5}

# After a region outage, the adaptive quorum would rise above the remaining weight.
quorum: {adaptive: false}
consensus:
  # Failed validators would otherwise still be elected leader, and their turns would time out.
  leader_reputation: {}
  # Each of them still fails one turn. A shorter timer keeps those stalls within the SLO.
  timer_base: 750 ms

# The smallest general-purpose instance types with the 16 cores and bandwidth that `phase7` assumes.
validators:
  machine: {aws: aws:m6i.8xlarge, az: az:Standard_D32s_v5}
