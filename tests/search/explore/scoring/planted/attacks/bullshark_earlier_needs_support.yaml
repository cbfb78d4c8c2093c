extends: no_attack.yaml
title: Attack on EarlierNeedsSupport
question: Does this schedule fork the protocol?
protocol: {kind: ../narwhal_bugs.py:EarlierNeedsSupport}
lockstep:
  deeds: [{round: 1, node: 0, does: hasty}, {round: 1, node: 1, does: hasty}, {round: 1, node: 2, does: hasty}, {round: 1, node: 3, does: hasty}]
  script:
    - {phase: [Missing, Again], does: drop}
    - {phase: Certified, view: 2, from: [1], to: [2, 3], does: delay, rounds: 1}
    - {phase: Certified, view: 3, from: [1], does: drop}
    - {phase: Header, view: {from: 4}, from: [1], does: drop}
