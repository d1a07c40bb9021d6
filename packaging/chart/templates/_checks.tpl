{{/* Refuses values that cannot work, and upgrades that would stop the cluster, before anything changes. */}}
{{- define "ayder.checks" -}}
{{- $name := include "ayder.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $isCluster := gt (int .Values.nodes) 1 }}
{{- $hasTls := ne .Values.tls.existingSecret "" }}

{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
{{- fail (printf "The name %s names Services too: begin it with a letter, and use at most 52 of a-z, 0-9 and -, or set fullnameOverride" $name) }}
{{- end }}
{{- if not .Values.image.repository }}
{{- fail "Set image.repository to the address of your image" }}
{{- end }}
{{- range $user, $settings := .Values.users }}
{{- if or (hasKey $settings "secret") (hasKey $settings "secret_file") }}
{{- fail (printf "Put the password of users.%s into a Secret, and name that in users.%s.existingSecret" $user $user) }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.user }}
{{- if not (has "*" (dig . "read" list $.Values.users)) }}
{{- fail (printf "Metrics are about all topics: set users.%s.read to [\"*\"]" .) }}
{{- end }}
{{- end }}
{{- $restore := .Values.restore | default dict }}
{{- if and $restore.from (not $restore.mode) }}
{{- fail "Set restore.mode: take-over if this cluster replaces the old one, borrow for a drill" }}
{{- end }}
{{- with .Values.ingress }}
{{- if and .host (not .tlsSecret) (not .allowPlaintext) }}
{{- fail "Tokens would leave Kubernetes as plain text: set ingress.tlsSecret or ingress.allowPlaintext" }}
{{- end }}
{{- end }}

{{- with .Values.outside }}
{{- if and $isCluster (not (contains "{i}" .advertise)) }}
{{- fail "Each node needs an address of its own: outside.advertise must contain {i}" }}
{{- end }}
{{- if and .service (eq .advertise "127.0.0.1:1909{i}") }}
{{- fail "Set outside.advertise to the addresses of the Services" }}
{{- end }}
{{- if and .service (not $hasTls) (not .allowPlaintext) }}
{{- fail "Tokens would leave Kubernetes as plain text: set tls.existingSecret or outside.allowPlaintext" }}
{{- end }}
{{- end }}

{{- /* The claim outlives the release, so this also covers a new installation on old volumes. */}}
{{- $stored := include "ayder.storedNodes" (list $namespace $name) }}
{{- if and $stored (ne $stored (toString .Values.nodes)) }}
{{- fail (printf "The volumes belong to a release with nodes=%s, and that number cannot change: move the data to a new release" $stored) }}
{{- end }}

{{- /* Helm lets one object overwrite another of its name. `.Release` is the only map that all dependencies share. */}}
{{- with get .Release (print "ayder/" $name) }}
{{- fail (printf "%s has the name %s too: give each cluster its own fullnameOverride" . $name) }}
{{- end }}
{{- $_ := set .Release (print "ayder/" $name) (dir .Template.BasePath) }}

{{- /* The volumes follow the name. Only the user knows whether a dependency is a renamed cluster or a further one. */}}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- if and (not $set) (or .Chart.IsRoot (not .Values.fullnameOverride)) }}
{{- $others := list }}
{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $notes := .metadata.annotations | default dict }}
{{- if and (hasKey $notes "ayder/tls") (eq (get $notes "meta.helm.sh/release-name") $.Release.Name) }}
{{- $others = append $others .metadata.name }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .Chart.IsRoot $others }}
{{- fail (printf "This release runs %s, and an upgrade cannot rename it to %s: keep the name with fullnameOverride, or install another release" (join " and " $others) $name) }}
{{- end }}
{{- /* In 0.5.0 a dependency had the name of its release. */}}
{{- if and (not .Chart.IsRoot) (include "ayder.storedNodes" (list $namespace .Release.Name)) }}
{{- $others = append $others .Release.Name | uniq }}
{{- end }}
{{- with $others }}
{{- $names := empty $stored | ternary . (append . $name) }}
{{- fail (printf "This release has data as %s, so the dependency %s needs fullnameOverride: the name that it had before, or an unused one for an empty cluster" (join " and " $names) $.Chart.Name) }}
{{- end }}
{{- end }}

{{- if and $restore.from $stored (ne (dig "metadata" "annotations" "ayder/restore" "" $set) (toJson $restore)) }}
{{- fail (printf "A restore fills only empty volumes, and the claims data-%s-* exist: remove restore.from to keep their data, or install another release, with other names" $name) }}
{{- end }}

{{- with $set }}
{{- if not (or $.Values.existingSecret (lookup "v1" "Secret" $namespace $name)) }}
{{- fail (printf "The Secret %s is missing, and a new one would lock out clients and nodes: restore it, or set existingSecret" $name) }}
{{- end }}
{{- if and $isCluster (ne (dig "metadata" "annotations" "ayder/tls" "" .) (toString $hasTls)) }}
{{- fail "Nodes with and without TLS cannot talk to each other: run helm uninstall, which keeps the data, and install again" }}
{{- end }}
{{- /* Kubernetes restarts the last pod even while another is down, and a disruption budget does not apply to upgrades. */}}
{{- if and $isCluster (eq (int (dig "status" "readyReplicas" 0 .)) 2) (not $.Values.allowDegradedUpgrade) }}
{{- fail "One node is not ready, and restarting another would stop writes: wait, run helm rollback, or set allowDegradedUpgrade" }}
{{- end }}
{{- end }}
{{- end }}
