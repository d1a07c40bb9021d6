{{- $name := include "ayder.name" . -}}
{{- if not .Values.existingSecret }}
---
{{- include "ayder.secret" (dict "root" . "name" $name "keys" (list "tokens" "cluster-secret")) }}
{{- end }}
{{- range $login, $user := include "ayder.users" . | fromJson }}
{{- if not $user.existingSecret }}
---
{{- include "ayder.secret" (dict "root" $ "name" (printf "%s-user-%s" $name $login) "keys" (list "secret")) }}
{{- end }}
{{- end }}
