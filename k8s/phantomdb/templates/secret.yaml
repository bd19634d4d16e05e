{{- $made := dict }}
{{- if not .Values.joinToken.existingSecret }}
{{- $made = set $made "token" (include "phantomdb.tokenSecret" .) }}
{{- end }}
{{- if not (.Values.password).existingSecret }}
{{- $made = set $made "password" (include "phantomdb.passwordSecret" .) }}
{{- end }}
{{- range $key, $name := $made }}
{{- $present := lookup "v1" "Secret" $.Release.Namespace $name }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "phantomdb.labels" $ | nindent 4 }}
  annotations:
    # The volumes outlive the release, and the secret belongs to the cluster that is on them.
    helm.sh/resource-policy: keep
type: Opaque
data:
  {{ $key }}: {{ if $present }}{{ get $present.data $key | quote }}{{ else }}{{ randAlphaNum 32 | b64enc | quote }}{{ end }}
{{- end }}
