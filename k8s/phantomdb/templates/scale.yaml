{{- define "phantomdb.scaleHook" -}}
name: {{ include "phantomdb.name" .root }}-scale
labels:
  {{- include "phantomdb.labels" .root | nindent 2 }}
annotations:
  helm.sh/hook: pre-upgrade,pre-rollback,post-upgrade,post-rollback
  helm.sh/hook-weight: {{ quote .weight }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  argocd.argoproj.io/hook: PreSync,PostSync
  argocd.argoproj.io/sync-wave: {{ quote .weight }}
  argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
{{- end -}}

{{- /* `helm upgrade --reuse-values` of a release from before these values does not have them. */}}
{{- if ne (.Values.scaling | default "job") "manual" }}
{{- $timeout := .Values.decommissionTimeoutSeconds | default 1500 | int }}
{{- $name := include "phantomdb.name" . }}
# The Job that decommissions nodes and grows or deletes volumes (files/scale.sh), and its privileges. These are hooks too, because
# the Job runs before Helm applies the release.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "phantomdb.scaleHook" (dict "root" . "weight" -2) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "phantomdb.scaleHook" (dict "root" . "weight" -2) | nindent 2 }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}
{{- $pods = append $pods (printf "%s-%d" $name .) }}
{{- end }}
{{- /* Up to the maximum of `replicas`: a rollback can come from any number of pods. */}}
{{- $claims := list }}
{{- $allPods := list }}
{{- range until 256 }}
{{- $allPods = append $allPods (printf "%s-%d" $name .) }}
{{- $claims = append $claims (printf "data-%s-%d" $name .) }}
{{- end }}
rules:
  # The Job updates these two only in dry runs, for which RBAC has no verb.
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get, update, delete]}
  - {apiGroups: [""], resources: [services], resourceNames: [{{ $name }}], verbs: [update]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $allPods }}, verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [delete]}
  - {apiGroups: [""], resources: [pods/log], resourceNames: {{ toJson $pods }}, verbs: [get]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $claims }}, verbs: [get, patch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "phantomdb.scaleHook" (dict "root" . "weight" -2) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-scale}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-scale, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* Before the rollout Job, which would wait for an idle pod. */}}
  {{- include "phantomdb.scaleHook" (dict "root" . "weight" -1) | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A failure fails the upgrade, and the pod remains with its log.
  backoffLimit: 0
  # A pod that could not start must not remove nodes long after Helm has given up.
  activeDeadlineSeconds: {{ add $timeout 240 }}
  template:
    metadata:
      labels:
        {{- include "phantomdb.podLabels" (dict "root" . "name" "phantomdb-scale") | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}-scale
      restartPolicy: Never
      enableServiceLinks: false
      {{- include "phantomdb.podSettings" . | nindent 6 }}
      containers:
        - name: scale
          {{- include "phantomdb.containerSettings" . | nindent 10 }}
          {{- include "phantomdb.apiScript" (dict "root" . "files" (list "storage.sh" "scale.sh")) | nindent 10 }}
            - {name: NAMESPACE, value: {{ quote .Release.Namespace }}}
            - {name: STATEFULSET, value: {{ $name }}}
            - {name: REPLICAS, value: {{ quote .Values.replicas }}}
            - {name: CONFIRMED_REPLICAS, value: {{ .Values.confirmScaleDownTo | default 0 | quote }}}
            - {name: STORAGE_SIZE, value: {{ quote .Values.storage.size }}}
            - {name: STORAGE_CLASS, value: {{ quote .Values.storage.className }}}
            # In Base64, since Kubernetes would expand their variables.
            - {name: STATEFULSET_MANIFEST, value: {{ include (print .Template.BasePath "/statefulset.yaml") . | trim | b64enc }}}
            - {name: SERVICE_MANIFEST, value: {{ include (print .Template.BasePath "/service.yaml") . | b64enc }}}
            - {name: PEERS, value: {{ include "phantomdb.join" . | quote }}}
            - {name: TOKEN_FILE, value: /secrets/join/token}
            - {name: TIMEOUT_SECONDS, value: {{ quote $timeout }}}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 500m, memory: 256Mi}
          volumeMounts:
            - {name: join-token, mountPath: /secrets/join, readOnly: true}
      volumes:
        # Optional, because the upgrade may be about to create the Secret.
        - name: join-token
          secret: {secretName: {{ include "phantomdb.tokenSecret" . | quote }}, defaultMode: 288, optional: true}
{{- end }}
