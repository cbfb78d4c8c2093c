# All validators on any nodes, with the default storage class: for a small cluster such as kind.
nodeSelector: null
# A tainted node, such as a control plane, stays empty, which would limit the others to one pod each.
whenUnevenlySpread: ScheduleAnyway
resources:
  requests: {cpu: 100m, memory: 256Mi}
storage: {volumes: 1, size: 2Gi, className: null, provisioner: null}
