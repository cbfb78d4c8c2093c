{{- /* Each definition yields JSON. */ -}}

{{- /* The number of validators that run in this cluster. */ -}}
{{- define "creto.replicas" -}}
{{- sub (int .Values.network.validators) (len .Values.network.remote) -}}
{{- end -}}

{{- /* One line per validator. The pods of this cluster take the numbers that are not remote. */ -}}
{{- define "creto.peers" -}}
{{- $lines := "" -}}
{{- $pod := 0 -}}
{{- range $number := until (int .Values.network.validators) -}}
  {{- $host := get $.Values.network.remote (toString $number) -}}
  {{- if not $host -}}
    {{- $host = printf "validator-%d.validators" $pod -}}
    {{- $pod = add1 $pod -}}
  {{- end -}}
  {{- $lines = printf "%s%s\n" $lines $host -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}

{{- /* The scenario and the files that it names. A key of a ConfigMap cannot have a folder. */ -}}
{{- define "creto.files" -}}
{{- $files := dict -}}
{{- range $path, $_ := .Files.Glob "files/**" -}}
  {{- $_ := set $files (sha256sum $path | trunc 16) ($.Files.Get $path | b64enc) -}}
{{- end -}}
{{- toJson $files -}}
{{- end -}}

{{- define "creto.paths" -}}
{{- $items := list (dict "key" "peers" "path" "peers") -}}
{{- range $path, $_ := .Files.Glob "files/**" -}}
  {{- $item := dict "key" (sha256sum $path | trunc 16) "path" (trimPrefix "files/" $path) -}}
  {{- $items = append $items $item -}}
{{- end -}}
{{- toJson $items -}}
{{- end -}}

{{- /* Changes with the configuration, so that an upgrade restarts the pods. */ -}}
{{- define "creto.checksum" -}}
{{- print (include "creto.peers" .) (include "creto.files" .) | sha256sum | toJson -}}
{{- end -}}

{{- /* A storage class belongs to the whole cluster, so each namespace's has a name of its own. */ -}}
{{- define "creto.storageClass" -}}
{{- if and .Values.storage.provisioner (not .Values.storage.className) -}}
  {{- printf "%s-validators" .Release.Namespace | toJson -}}
{{- else -}}
  {{- toJson .Values.storage.className -}}
{{- end -}}
{{- end -}}

{{- /* A validator has several volumes if one would be too small or too slow. */ -}}
{{- define "creto.claims" -}}
{{- $class := include "creto.storageClass" . -}}
{{- $claims := list -}}
{{- range $number := until (int (.Values.storage.volumes | default 1)) -}}
  {{- $spec := printf "{\"storageClassName\": %s}" $class | fromJson -}}
  {{- $_ := set $spec "accessModes" (list "ReadWriteOnce") -}}
  {{- $_ := set $spec "resources" (dict "requests" (dict "storage" $.Values.storage.size)) -}}
  {{- $name := printf "chain-%d" $number | trimSuffix "-0" -}}
  {{- $claims = append $claims (dict "metadata" (dict "name" $name) "spec" $spec) -}}
{{- end -}}
{{- toJson $claims -}}
{{- end -}}

{{- define "creto.mounts" -}}
{{- $mounts := list (dict "name" "settings" "mountPath" "/etc/validator" "readOnly" true) -}}
{{- range $claim := include "creto.claims" . | fromJsonArray -}}
  {{- $path := replace "chain" "/var/lib/validator" $claim.metadata.name -}}
  {{- $mounts = append $mounts (dict "name" $claim.metadata.name "mountPath" $path) -}}
{{- end -}}
{{- append $mounts (dict "name" "temporary" "mountPath" "/tmp") | toJson -}}
{{- end -}}
