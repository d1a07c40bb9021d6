{{- $name := include "ayder.name" . -}}
{{- $labels := merge (include "ayder.selector" . | fromYaml) .Values.monitoring.labels (.Values.commonLabels | default dict) }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name | quote }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "ayder.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics_all
      # The alerts find the nodes by this label.
      relabelings:
        - { action: replace, targetLabel: app, replacement: ayder }
      {{- with include "ayder.scraper" . }}
      authorization:
        credentials:
          name: {{ (get (include "ayder.users" $ | fromJson) .).existingSecret | default (printf "%s-user-%s" $name .) | quote }}
          key: secret
      {{- end }}
      {{- with .Values.tls.existingSecret }}
      scheme: https
      tlsConfig:
        serverName: {{ $name | quote }}
        ca:
          secret: { name: {{ quote . }}, key: ca.crt }
      {{- end }}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name | quote }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {{- include "ayder.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  ayder.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
