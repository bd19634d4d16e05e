apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "phantomdb.name" . }}
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
spec:
  # Also with five nodes: the second that they can lose is kept for a failure.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "phantomdb.selector" . | nindent 6 }}
