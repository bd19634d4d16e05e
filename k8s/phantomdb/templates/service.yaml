# For clients: any node that is ready takes any client.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "phantomdb.name" . }}
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "phantomdb.selector" . | nindent 4 }}
  ports:
    - {name: sql, port: {{ .Values.service.port }}, targetPort: sql}
