# Gives each pod the name by which the others know it.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "phantomdb.name" . }}-nodes
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # No node is ready before a majority has found each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "phantomdb.selector" . | nindent 4 }}
  ports:
    - {name: sql, port: 5432, targetPort: sql}
    - {name: rpc, port: 7432, targetPort: rpc}
    - {name: http, port: 8080, targetPort: http}
