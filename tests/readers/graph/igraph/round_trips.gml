Version 1
graph
[
  directed 0
  node
  [
    id 0
    name "Oslo"
    note "two
lines with a &quot;quote&quot;"
    hostbandwidthupmbps 100
  ]
  node
  [
    id 1
    name "São Paulo"
    note ""
    hostbandwidthupmbps 200
  ]
  node
  [
    id 2
    name "east&amp;region"
    note "plain"
  ]
  edge
  [
    source 1
    target 0
    avgrttms 40
    p99rttms 90
    losspct 1
    bandwidthgbps 1
    isup 1
  ]
  edge
  [
    source 2
    target 1
    avgrttms 20.5
    p99rttms 50
    losspct 0.5
    bandwidthgbps 10
    isup 1
  ]
  edge
  [
    source 2
    target 0
    avgrttms 30
    p99rttms 70
    losspct 0
    bandwidthgbps 10
    isup 0
  ]
]
