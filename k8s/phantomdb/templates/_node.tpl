{{/* The variables, resources and mounts of a container that runs files/pod.sh. */}}
{{- define "phantomdb.nodeContainer" -}}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: NODE_NAME
    valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
  - name: REGION
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/region']"}}
  - name: ZONE
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  - name: PRIMARY_POD_IP
    valueFrom: {fieldRef: {fieldPath: status.podIP}}
  - name: MEMORY_REQUEST_MIB
    valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: 1Mi}}
  {{- /* For a missing limit Kubernetes reports the size of the machine. */}}
  {{- if ((.Values.resources).limits).memory }}
  - name: MEMORY_LIMIT_MIB
    valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}
  {{- end }}
  {{- if not ((.Values.resources).limits).cpu }}
  - name: CPU_REQUEST_MILLIS
    valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: 1m}}
  {{- end }}
  - {name: DATA_DIR, value: /data/db}
  - {name: SPILL_DIR, value: /data/spill}
  - {name: POD_DIR, value: /tmp}
  - {name: PEERS, value: {{ include "phantomdb.join" . | quote }}}
  - {name: TOKEN_FILE, value: /secrets/join/token}
  - {name: INITIALIZED_FILE, value: /secrets/initialized/initialized}
  {{- if include "phantomdb.readsNodeLabels" . }}
  - {name: LOCALITY_FILE, value: /data/locality}
  {{- end }}
  {{- with .Values.encryption }}
  {{- if and .existingSecret .keyCommand }}
  {{- fail "encryption.existingSecret and encryption.keyCommand exclude each other" }}
  {{- else if .existingSecret }}
  - {name: PHANTOMDB_ENCRYPTION_KEY_FILE, value: /secrets/encryption/keys}
  {{- else if .keyCommand }}
  - {name: PHANTOMDB_ENCRYPTION_KEY_COMMAND, value: {{ quote .keyCommand }}}
  {{- end }}
  {{- end }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .Values.resources }}
resources:
  {{- toYaml . | nindent 2 }}
{{- end }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  - {name: join-token, mountPath: /secrets/join, readOnly: true}
  - {name: password, mountPath: /secrets/password, readOnly: true}
  - {name: initialized, mountPath: /secrets/initialized, readOnly: true}
  {{- if .Values.tls.existingSecret }}
  - {name: tls, mountPath: /secrets/tls, readOnly: true}
  {{- end }}
  {{- if (.Values.encryption).existingSecret }}
  - {name: encryption-keys, mountPath: /secrets/encryption, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}
