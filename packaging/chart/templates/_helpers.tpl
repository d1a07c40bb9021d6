{{/* The name of the StatefulSet, on which all others are based. A dependency leaves the release's name to its parent. */}}
{{- define "ayder.name" -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name (.Chart.Name | lower | replace "_" "-")) .Chart.IsRoot) }}
{{- end }}

{{/* The number of nodes that the volumes with this namespace and name belong to; empty if there are none. */}}
{{- define "ayder.storedNodes" -}}
{{- $nodes := "" }}
{{- range $i := until 3 }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" (first $) (printf "data-%s-%d" (last $) $i) }}
{{- $nodes = $nodes | default (dig "metadata" "labels" "ayder/nodes" "" $claim) }}
{{- end }}
{{- $nodes }}
{{- end }}

{{/* The labels that select a release's pods. Kubernetes refuses to change them, so they have no version. */}}
{{- define "ayder.selector" -}}
app.kubernetes.io/name: ayder
app.kubernetes.io/instance: {{ include "ayder.name" . | quote }}
{{- end }}

{{- define "ayder.labels" -}}
{{ merge (include "ayder.selector" . | fromYaml) (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/*
The first map, with the fields of the second in place of its own. `helm upgrade --reuse-values` does not read values.yaml,
so a default that must not get lost is in the templates.
*/}}
{{- define "ayder.overridden" -}}
{{- $map := first . }}
{{- range $field, $value := last . }}
{{- $_ := set $map $field $value }}
{{- /* Helm drops a null from the values of a parent chart. */}}
{{- if or (kindIs "invalid" $value) (eq (toString $value) "") }}{{ $_ = unset $map $field }}{{ end }}
{{- end }}
{{- toJson $map }}
{{- end }}

{{/* The user whose token the PodMonitor sends; empty if there is none. */}}
{{- define "ayder.scraper" -}}
{{ .Values.monitoring.user | default (ternary "pod-monitor" "" (not (empty .Values.monitoring.podMonitor))) }}
{{- end }}

{{/* The users as JSON, with one for the PodMonitor unless the values define it. */}}
{{- define "ayder.users" -}}
{{- $users := deepCopy (.Values.users | default dict) }}
{{- with include "ayder.scraper" . }}
{{- if not (hasKey $users .) }}{{ $_ := set $users . (dict "read" (list "*")) }}{{ end }}
{{- end }}
{{- toJson $users }}
{{- end }}

{{/* What follows the name of a pod in its host name. It resolves in every namespace. */}}
{{- define "ayder.domain" -}}
{{ include "ayder.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/*
A Secret with random values under `keys`, which keeps the values that it has. `lookup` finds nothing under `helm template`,
so the Secret is immutable too: Kubernetes then refuses new values.
*/}}
{{- define "ayder.secret" -}}
{{- $stored := (lookup "v1" "Secret" .root.Release.Namespace .name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .name | quote }}
  labels: {{- include "ayder.labels" .root | nindent 4 }}
  annotations:
    # It stays after `helm uninstall`, like the volumes.
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- range .keys }}
  {{ . }}: {{ get $stored . | default (randAlphaNum 48 | b64enc) | quote }}
  {{- end }}
{{- end }}

{{/*
The variables of a node, as YAML. They are in the pod and not in a ConfigMap: a wrong one then stops the upgrade at the
first pod, and the others keep their old ones even if they restart.
*/}}
{{- define "ayder.settings" -}}
{{- $name := include "ayder.name" . }}
{{- $domain := include "ayder.domain" . -}}
RF_HTTP_ADDR: "[::]:1109"
RF_DATA_DIR: /data/log
RF_DOCS_URL: /docs
RF_KAFKA_ADDR: "9092"
RF_KAFKA_ADVERTISE: "$(POD_NAME).{{ $domain }}:9092"
{{- $advertise := replace "{i}" "$(POD_INDEX)" .Values.outside.advertise }}
RF_LISTENERS: {{ dict "outside" (dict "addr" "9094" "advertise" $advertise) | toJson | quote }}
{{- with include "ayder.users" . | fromJson }}
{{- $users := dict }}
{{- range $login, $user := . }}
{{- $_ := set $users $login (set (omit $user "existingSecret") "secret_file" (printf "/etc/ayder/users/%s" $login)) }}
{{- end }}
RF_USERS: {{ toJson $users | quote }}
{{- end }}
{{- if .Values.monitoring.user }}
RF_METRICS_OPEN: "0"
{{- end }}
{{- if .Values.tls.existingSecret }}
RF_TLS_CERT: /etc/ayder/tls/tls.crt
RF_TLS_KEY: /etc/ayder/tls/tls.key
{{- end }}
{{- if gt (int .Values.nodes) 1 }}
{{- $nodes := list }}
{{- range until (int .Values.nodes) }}
{{- $nodes = append $nodes (printf "%s-%d:%s-%d.%s:7000" $name . $name . $domain) }}
{{- end }}
RF_HA_ENABLED: "1"
RF_HA_NODE_ID: $(POD_NAME)
RF_HA_NODES: {{ join "," $nodes | quote }}
# The name of a pod may not resolve yet when it starts.
RF_HA_BIND: "[::]"
RF_HA_WRITES: forward
{{- if .Values.tls.existingSecret }}
RF_HA_TLS: "1"
RF_HA_TLS_CA: /etc/ayder/tls/ca.crt
RF_HA_TLS_CERT: /etc/ayder/tls/tls.crt
RF_HA_TLS_KEY: /etc/ayder/tls/tls.key
{{- end }}
{{- end }}
{{- end }}
