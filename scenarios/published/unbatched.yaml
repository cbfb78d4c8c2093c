# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
extends: three_chain.yaml
title: HotStuff without batches, the baseline of Narwhal
question: How long do blocks and transactions take where each transaction is sent by itself?

consensus: {max_block_refs: 312}  # 10,000 B of digests (50,000 B with 20 validators); never reached
clients:
  rate: 400 /s  # of 500 asked for: clients round their 20 bursts a second down
  batches: {size: 600 B}
