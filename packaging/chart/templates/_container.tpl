{{/* What the node's container shares with that of the restore. */}}
{{- define "ayder.container" -}}
{{- $tls := .Values.tls.existingSecret }}
{{- $secret := .Values.existingSecret | default (include "ayder.name" .) -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
envFrom: {{ toJson .Values.envFrom }}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef: { fieldPath: metadata.name }
  - name: POD_INDEX
    valueFrom:
      fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
  {{- $secrets := dict "RF_BEARER_TOKENS" "tokens" }}
  {{- if and (gt (int .Values.nodes) 1) (not $tls) }}
  {{- $_ := set $secrets "RF_HA_SECRET" "cluster-secret" }}
  {{- end }}
  {{- range $variable, $key := $secrets }}
  {{- if hasKey $.Values.env $variable }}
  {{- fail (printf "Set %s as the key %s of existingSecret, not in env" $variable $key) }}
  {{- end }}
  - name: {{ $variable }}
    valueFrom:
      secretKeyRef: { name: {{ quote $secret }}, key: {{ $key }} }
  {{- end }}
  {{- range $variable, $value := mergeOverwrite (include "ayder.settings" . | fromYaml) .Values.env }}
  - name: {{ quote $variable }}
    {{- /* Helm reads numbers as floats, and would print large ones with an exponent. */}}
    value: {{ kindIs "float64" $value | ternary (int64 $value) $value | quote }}
  {{- end }}
resources: {{ toJson .Values.resources }}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ include "ayder.overridden" (list $security .Values.securityContext) }}
volumeMounts:
  - { name: data, mountPath: /data }
  # For `ayder import TOPIC -` and `ayder prove`. The node itself writes only to /data.
  - { name: tmp, mountPath: /tmp }
  {{- if $tls }}
  - { name: tls, mountPath: /etc/ayder/tls, readOnly: true }
  {{- end }}
  {{- if include "ayder.users" . | fromJson }}
  - { name: users, mountPath: /etc/ayder/users, readOnly: true }
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
