{{- if and (include "phantomdb.serviceAccount" .) (not (.Values.serviceAccount).existingName) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "phantomdb.serviceAccount" . }}
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- else if (.Values.serviceAccount).annotations }}
{{- fail "serviceAccount.annotations cannot apply to serviceAccount.existingName: annotate that account yourself" }}
{{- end }}
