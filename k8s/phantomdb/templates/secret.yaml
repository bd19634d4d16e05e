{{- if not .Values.joinToken.existingSecret }}
{{- $name := include "phantomdb.tokenSecret" . }}
{{- $present := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and the token belongs to the cluster that is on them.
    helm.sh/resource-policy: keep
type: Opaque
data:
  token: {{ if $present }}{{ $present.data.token | quote }}{{ else }}{{ randAlphaNum 32 | b64enc | quote }}{{ end }}
{{- end }}
