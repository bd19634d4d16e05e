{{- /* `helm upgrade --reuse-values` of a release from before this value does not have it. */}}
{{- if ne (.Values.rollout | default "job") "manual" }}
{{- $name := include "phantomdb.name" . }}
# The Job that waits for the pods and replaces them after an upgrade (files/rollout.sh), and its privileges.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-rollout
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-rollout
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}
{{- $pods = append $pods (printf "%s-%d" $name .) }}
{{- end }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-initialized], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-rollout
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-rollout}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-rollout, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-rollout
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # A PostSync hook would wait for the crashing pod that it has to replace.
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  template:
    metadata:
      labels:
        {{- include "phantomdb.podLabels" (dict "root" . "name" "phantomdb-rollout") | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}-rollout
      restartPolicy: OnFailure
      {{- include "phantomdb.podSettings" . | nindent 6 }}
      containers:
        - name: rollout
          {{- include "phantomdb.containerSettings" . | nindent 10 }}
          {{- include "phantomdb.apiScript" (dict "root" . "files" (list "rollout.sh")) | nindent 10 }}
            - {name: NAMESPACE, value: {{ quote .Release.Namespace }}}
            - {name: STATEFULSET, value: {{ $name }}}
            - {name: LABELS, value: {{ include "phantomdb.selector" . | fromYaml | toJson | quote }}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {cpu: 500m, memory: 64Mi}
{{- end }}
