{{- if .Values.storage.provisioner }}
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ include "creto.storageClass" . }}
provisioner: {{ toJson .Values.storage.provisioner }}
parameters: {{ toJson .Values.storage.parameters }}
# A volume is created in the zone of its pod's node.
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
{{- end }}
