{{- $name := include "ayder.name" . -}}
{{- include "ayder.checks" . }}
{{- $tls := .Values.tls.existingSecret }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $tls) }}
{{- $restore := .Values.restore | default dict }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  labels: {{- include "ayder.labels" . | nindent 4 }}
  annotations:
    ayder/tls: {{ ne $tls "" | quote }}
    {{- if $restore.from }}
    ayder/restore: {{ toJson $restore | quote }}
    {{- end }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.nodes }}
  # The nodes create the cluster together. One after the other, the first would wait for the second for ever.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # For Kafka clients, whose DNS may still have a pod's old address. The startup probe keeps the majority without it.
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "ayder.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "ayder.selector" . | fromYaml) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toJson }}
      annotations: {{- toYaml .Values.podAnnotations | nindent 8 }}
    spec:
      terminationGracePeriodSeconds: 35
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- $security := dict "runAsNonRoot" true "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 "seccompProfile" (dict "type" "RuntimeDefault") }}
      {{- /* Otherwise Kubernetes would open the data directory to the group at each start. */}}
      {{- $_ := set $security "fsGroupChangePolicy" "OnRootMismatch" }}
      securityContext: {{ include "ayder.overridden" (list $security .Values.podSecurityContext) }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- if .Values.requireSeparateMachines }}
      {{- /* Two nodes on one machine would fail together. */}}
      {{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "ayder.selector" . | fromYaml)) }}
      {{- $apart := $affinity.podAntiAffinity | default dict }}
      {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
      {{- $_ = set $affinity "podAntiAffinity" (set $apart $required (append (get $apart $required | default list) $rule)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "ayder.selector" $ | nindent 14 }}
        {{- end }}
      {{- if or .Values.initContainers $restore.from }}
      initContainers:
        {{- range .Values.initContainers }}
        - {{ toJson . }}
        {{- end }}
        {{- if $restore.from }}
        - name: restore
          {{- include "ayder.container" . | nindent 10 }}
          args:
            - restore
            - {{ quote $restore.from }}
            - $(RF_DATA_DIR)
            - --bootstrap
            - --{{ $restore.mode }}
            {{- range $option, $value := dict "to" $restore.to "cluster" $restore.cluster "instead-of" $restore.insteadOf }}
            {{- if $value }}
            - {{ printf "--%s=%s" $option $value | quote }}
            {{- end }}
            {{- end }}
        {{- end }}
      {{- end }}
      containers:
        - name: ayder
          {{- include "ayder.container" . | nindent 10 }}
          ports:
            - { name: http, containerPort: 1109 }
            - { name: kafka, containerPort: 9092 }
            - { name: kafka-outside, containerPort: 9094 }
            - { name: peers, containerPort: 7000 }
          # A node closes its port at SIGTERM. The pause lets the Service stop sending clients to it first.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # A roll goes on once this node and every other reach each other, or after a minute, so a lost majority restarts no
          # pod. Reading a large log takes longer.
          startupProbe:
            httpGet: { path: "/health?connected=1", port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /health, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if $tls }}
        - name: tls
          secret: { secretName: {{ quote $tls }} }
        {{- end }}
        {{- with include "ayder.users" . | fromJson }}
        - name: users
          projected:
            sources:
              {{- range $login, $user := . }}
              - secret:
                  name: {{ $user.existingSecret | default (printf "%s-user-%s" $name $login) | quote }}
                  items: [{ key: secret, path: {{ quote $login }} }]
              {{- end }}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        # Kubernetes refuses to change this template, and so the number of nodes, also where the chart's checks see nothing.
        labels:
          ayder/nodes: {{ .Values.nodes | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .Values.storage.size }} }
