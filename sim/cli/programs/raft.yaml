title: A Raft library under partitions and restarts
question: Do the servers agree, and do they recover after the faults?
duration: 20 s

protocol:
  kind: program
  command: COMMAND
  files: FILES  # relative to this file; copied into the command's working directory
  resilience: 2  # n >= 2f + 1, and faulty validators only crash
  ordered: true  # the library was written for TCP

validators:
  count: 5
  placement: [aws:us-gov-west-1, aws:us-gov-east-1]
clients: {rate: 20 /s, size: 512 B}

faults:
  - {kind: partition, groups: [{ids: [0, 1]}], at: 3 s, until: 5 s}
  - {kind: partition, groups: [{ids: [2, 3]}], at: 5 s, until: 7 s}
  - {kind: crash, nodes: {ids: [0, 1, 2, 3, 4]}, at: 10 s, until: 11 s}

waive: [service.transactions]  # the adapters do not resubmit what a fault loses
expect:
  - safety: held
  - liveness: {commit_within: 5 s}
