# yaml-language-server: $schema=../sim/scenario/schema.json
extends: findings/mute_then_silent_phase7.yaml
title: The cheapest known halt of Phase 7, against single repairs
question: >-
  Many small identities waste their turns as leaders until the quorum is 82 %, and then stop voting.
  Which single change defeats this attack? The notebook `price_of_a_halt` compares the runs.
  Expected: safety holds, and the attacker loses no stake. Where the quorum never reaches 82 %, the
  attackers never stop voting, so the verdict is "not tested".
record: {detail: rounds}

expect:
  - safety: held
  - {metric: attacker_stake_slashed, at_most: 0}

sweep:
  zip:
    quorum.adaptive: [true, false, true, true]
    consensus.leader_reputation: [null, null, {}, null]
    weights.stake: [40 %, 40 %, 40 %, 100 %]
    weights.reputation: [40 %, 40 %, 40 %, 0 %]
    weights.uptime: [20 %, 20 %, 20 %, 0 %]
