{{- /* An upgrade with --reuse-values may have no podMonitor at all. */}}
{{- if (.Values.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "phantomdb.name" . }}
  labels:
    {{- merge (include "phantomdb.labels" . | fromYaml) (.Values.podMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "phantomdb.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      relabelings:
        # The alerts group nodes by this label.
        - {action: replace, targetLabel: phantomdb_cluster, replacement: "{{ .Release.Namespace }}/{{ .Release.Name }}"}
        # A pod keeps its name when its address changes.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
