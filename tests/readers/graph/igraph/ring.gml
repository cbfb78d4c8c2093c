Version 1
graph
[
  directed 1
  node
  [
    id 0
    name "a"
  ]
  node
  [
    id 1
    name "b"
  ]
  node
  [
    id 2
    name "c"
  ]
  edge
  [
    source 0
    target 1
    onewaydelayus 10000
  ]
  edge
  [
    source 1
    target 2
    onewaydelayus 20000
  ]
  edge
  [
    source 2
    target 0
    onewaydelayus 30000
  ]
]
