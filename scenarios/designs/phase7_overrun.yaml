# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../phase7.yaml
title: Phase 7 after eight seconds without a region
question: >-
  Does the documented design recover when a whole region fails for eight seconds? Expected: no. The
  region's agents fail over to Arizona and stay there. Every gateway sends each batch to every
  validator, so Arizona's traffic to AWS then exceeds the 10 Gbit/s of its VPN gateway, and
  transactions pile up.
duration: 45 s

faults:
  - {kind: region_outage, regions: [az:usgovtexas], at: 5 s, until: 13 s}

waive: [load, service]
expect:
  - safety: held
  - {metric: transactions_served_in_time, at_most: 75 %}
