# The ranges from which random scenarios draw their settings, in this order.
#   [a, b]                    one of these
#   1 to 3, 50 ms to 1 s      a whole number or a time between them, both included
#   maybe                     true or false
#   {at_least: 1, of: [...]}  some of these
#   members, others           some of the adversary's validators, some of all others

sections:  # by the feature that switches them on
  levels:
    quorum:
      {initial_level: 0 to 2, window_epochs: 1 to 3, cooldown_epochs: 1 to 3, liveness_guard: maybe}
  ledger:
    ledger:
      unbonding_epochs: 1 to 4
      jail_epochs: 1 to 3
      min_signed: [0 %, 0 %, 10 %, 50 %]
      tombstone: {at_least: 0, of: [double_vote, double_proposal]}
      slash: {double_vote: [0 %, 5 %, 50 %, 100 %]}
      correlation_multiplier: [0, 1, 3]
  crypto:
    crypto: {costs: pycryptodome}

published_rules:  # by section; each key is drawn on its own
  weights: {combine: raw_scores, min_uptime: [50 %, 75 %, 95 %], one_vote_each: maybe}
  quorum:
    distinct_offenders: maybe
    direct_fall: maybe
    stability: {latency: [50 ms, 100 ms, 500 ms]}
    window: [1 s, 300 s]
    cooldown: [1 s, 600 s]
  ledger:
    max_stake: [1000000, 8000000]
    unbonding: [4 s, 7 d]
    jail_epochs: 0
    tombstone: {at_least: 0, of: [double_vote, double_proposal]}
    reputation:
      {prior: 0 %, floor: 0 %, half_life: [2 s, 30 d], vote_gain: 0.5 %, penalties: {double_vote: 20 %, downtime: 2 %}}

faults:
  # At least 5 % of the bandwidth remains. With less, queues would outlast the healing, because a
  # queued message keeps the rate that applied when it arrived.
  throttle: {bandwidth_left: [5 %, 10 %, 50 %]}
  clock_skew: {rate: [0.5, 0.9, 1.1, 2]}
  slow_disk: {write: [5 ms, 20 ms, 50 ms]}
  failing_disk: {share: [20 %, 100 %]}
  full_disk: {}
  kms_outage: {}

# `level_then_silence` is a timed `double_vote` and `silent`, which are drawn one by one.
attacks:
  silent: {}
  withhold: {what: {at_least: 1, of: [votes, proposals, timeouts]}, victims: others}
  selective_send: {reach: [10 %, 50 %, 90 %]}
  equivocate: {twin_share: [10 %, 34 %, 50 %, 90 %]}
  double_vote: {}
  lazy_vote: {amount: 0 ms to 500 ms, blind: maybe}
  invalid_signature_flood: {every: [20 ms, 50 ms, 100 ms], signatures: [1, 5], victims: others}
  timeout_spam: {repeats: 1 to 3, ahead: [0, 0, 1, 2, 16]}
  attendance_theft: {victims: others}
  evidence_suppression: {protected: members}
  sleeper: {then: [silent, double_vote, equivocate], until_height: 1 to 30}
  stake_grinding: {tries: [2, 8, 32]}
  long_range: {victims: others}
  hide_certificate: {}
  invented_history: {}
  forge_certificate: {}
  false_snapshot: {lie: [chunks, offers, silence]}
  flood_blocks: {blocks: [3, 30, 300]}
  any_message: {every: [5 ms, 20 ms, 100 ms]}

triggers:
  - {probability: [10 %, 50 %, 90 %]}
  - {heights: {from: 1 to 20, to: 20 to 60}}
  - {views: {from: 1 to 5, to: 5 to 20}}
  - {epochs: {from: 1 to 3}}
  - {phase: [epoch_start, epoch_end, view_change]}
  - {level: {at_least: 0 to 1}}
