{{- if include "phantomdb.readsNodeLabels" . }}
{{- $name := include "phantomdb.name" . }}
# Lets a pod read the labels of its machine (files/locality.sh). RBAC cannot limit that to one machine, or to labels.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  # No namespace has a dot in its name, so releases cannot collide.
  name: {{ $name }}-locality.{{ .Release.Namespace }}
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-locality.{{ .Release.Namespace }}
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-locality.{{ .Release.Namespace }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "phantomdb.serviceAccount" . | quote }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
