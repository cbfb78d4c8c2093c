title: My program over three regions
question: How long does a transaction take, and what does a crash cost?
duration: 12 s

protocol:
  kind: program
  command: COMMAND
  files: FILES  # relative to this file; copied into the command's working directory
  resilience: 3  # n >= 3f + 1
  # settings: {timeout_ms: 500, quorum: 3}  # a fixed quorum needs `explore --nodes 4`

validators:
  count: 4
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, aws:eu-central-1]
signatures: {kind: ed25519}  # or ml-dsa-87, bls, custom
clients: {rate: 100 /s, size: 512 B}

faults:
  - {kind: crash, nodes: {ids: [2]}, at: 4 s, until: 6 s}

service_level: {transactions: 95 %}  # the crash loses the transactions in that validator's memory
expect:
  - safety: held
  - liveness: {commit_within: 3 s}
