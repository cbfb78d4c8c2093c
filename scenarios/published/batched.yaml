# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
extends: three_chain.yaml
title: Batched HotStuff, a baseline of the Autobahn paper, in four regions of the United States
question: >-
  What are the latency and the throughput of 3-chain HotStuff with the settings of
  neilgiri/autobahn-artifact, branch batched-hs?
duration: 6 s

network:
  # Google's us-east5 and us-west4.
  regions:
    columbus: {latitude: 39.96, longitude: -83.0}
    las-vegas: {latitude: 36.17, longitude: -115.14}
validators:
  count: 4
  placement: [gcp:us-east1, columbus, gcp:us-west1, las-vegas]
# Equivalent to 500 B of digests.
consensus: {max_block_refs: 15}
clients: {rate: 100000 /s}
