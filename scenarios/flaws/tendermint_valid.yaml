extends: no_attack.yaml
title: "Early Tendermint: livelock caused by one Byzantine validator"
question: >-
  Does Tendermint without `validValue` decide on a perfect network if one validator is Byzantine?
  The attacker times its prevotes so that a different honest validator locks alone in each round.
protocol: {kind: tendermint_valid.py:Flawed}
consensus: {timer_backoff: 1}  # With equal timers, the attack has the same timing in every round.
lockstep:
  byzantine: [2]
  script:
    # No honest message is lost or delayed. In round 1, validator 2 proposes to everyone but 0, and completes the polka only for
    # 1, just before its timer expires.
    - {phase: Proposal, view: 1, height: 1, from: [2], to: [1, 3], does: deliver}
    - {phase: Prevote, view: 1, height: 1, from: [2], to: [1], does: delay, rounds: 6}
    # Each later proposer gets two honest prevotes, and the third from 2 at the last moment.
    - {phase: Prevote, view: {from: 2, every: 4}, from: [2], to: [3], round: {from: 1}, does: replace, value: block of this view, rounds: 3}
    - {phase: Prevote, view: {from: 3, every: 4}, from: [2], to: [0], round: {from: 1}, does: replace, value: block of this view, rounds: 3}
    - {phase: Prevote, view: {from: 4, every: 4}, from: [2], to: [1], round: {from: 1}, does: replace, value: block of this view, rounds: 3}
    - {from: [2], round: {from: 1}, does: drop}
