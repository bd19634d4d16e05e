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
  {{- $user := .Values.userId | default 10001 }}
  {{- if ne (toString $user) "auto" }}
  runAsUser: {{ int64 $user }}
  runAsGroup: {{ int64 $user }}
  fsGroup: {{ int64 $user }}
  {{- end }}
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

{{/* The nodes' service account; empty if they need none. */}}
{{- define "phantomdb.serviceAccount" -}}
{{- if (.Values.serviceAccount).existingName -}}
{{ .Values.serviceAccount.existingName }}
{{- else if or (include "phantomdb.readsNodeLabels" .) (.Values.serviceAccount).annotations -}}
{{ include "phantomdb.name" . }}-locality
{{- end -}}
{{- end -}}

{{/* The labels of a pod of `.name`. Only the nodes have the name that the services and the PodDisruptionBudget select. */}}
{{- define "phantomdb.podLabels" -}}
{{- $own := dict "app.kubernetes.io/name" .name "app.kubernetes.io/instance" .root.Release.Name -}}
{{ merge $own (.root.Values.podLabels | default dict) | toYaml }}
{{- end -}}

{{/* The command of a container that runs `.files` as one script. Kubernetes leaves each $(...) alone that names no variable. */}}
{{- define "phantomdb.script" -}}
command:
  - sh
  - -c
  - |
    {{- range .files }}
    {{- $.root.Files.Get (printf "files/%s" .) | trim | nindent 4 }}
    {{- end }}
  - {{ last .files }}
{{- end -}}

{{/* The same for a script that calls Kubernetes, and its first variables. */}}
{{- define "phantomdb.apiScript" -}}
{{ include "phantomdb.script" (dict "root" .root "files" (prepend .files "api.sh")) }}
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
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}
