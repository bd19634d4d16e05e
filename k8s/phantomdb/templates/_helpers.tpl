{{/* At most 52 characters: Kubernetes appends 11 to a StatefulSet's name in a label of its pods. */}}
{{- define "phantomdb.name" -}}
{{- $name := ternary .Release.Name (printf "%s-phantomdb" .Release.Name) (contains "phantomdb" .Release.Name) -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "phantomdb.selector" -}}
app.kubernetes.io/name: phantomdb
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "phantomdb.labels" -}}
{{ include "phantomdb.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{/* What follows a pod's name in its DNS name. */}}
{{- define "phantomdb.domain" -}}
{{ include "phantomdb.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The first pods only: the list is part of every pod, and more replicas must not restart those that run. The last
name resolves to all pods, so that empty ones do not bootstrap a cluster beside any pod that has data. */}}
{{- define "phantomdb.join" -}}
{{- range $index := until (min .Values.replicas (.Values.joinPods | default 3) | int) -}}
{{ if $index }},{{ end }}{{ include "phantomdb.name" $ }}-{{ $index }}.{{ include "phantomdb.domain" $ }}:7432
{{- end -}}
,{{ include "phantomdb.domain" . }}:7432
{{- end -}}

{{- define "phantomdb.tokenSecret" -}}
{{ .Values.joinToken.existingSecret | default (printf "%s-join-token" (include "phantomdb.name" .)) }}
{{- end -}}

{{/* `helm upgrade --reuse-values` of a release from before this value does not have it. */}}
{{- define "phantomdb.passwordSecret" -}}
{{ (.Values.password).existingSecret | default (printf "%s-password" (include "phantomdb.name" .)) }}
{{- end -}}

{{/* What the nodes and the Jobs have in common. */}}
{{- define "phantomdb.podSettings" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* Not empty if the pods ask Kubernetes for their locality. A release from before `localityFromNode` does not have it. */}}
{{- define "phantomdb.readsNodeLabels" -}}
{{ if and (not .Values.locality) (ne (toString .Values.localityFromNode) "false") }}true{{ end }}
{{- end -}}

{{/* The command of a container that runs the script `.file`, and its first variables. Kubernetes leaves each $(...) alone that
names no variable. */}}
{{- define "phantomdb.apiScript" -}}
command:
  - sh
  - -c
  - |
    {{- .root.Files.Get "files/api.sh" | trim | nindent 4 }}
    {{- .root.Files.Get (printf "files/%s" .file) | trim | nindent 4 }}
env:
  - {name: API, value: "https://kubernetes.default.svc"}
  - {name: ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount}
{{- end -}}

{{/* /health, which a pod that idles (files/start.sh) does not serve. */}}
{{- define "phantomdb.healthCheck" -}}
exec:
  command: [sh, -c, 'test -e "$POD_DIR/removed" || curl -fsS -m 4 --noproxy "*" http://127.0.0.1:8080/health']
timeoutSeconds: 5
{{- end -}}

{{- define "phantomdb.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}
