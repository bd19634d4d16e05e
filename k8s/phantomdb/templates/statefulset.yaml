apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "phantomdb.name" . }}
  labels:
    {{- include "phantomdb.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "phantomdb.name" . }}-nodes
  replicas: {{ .Values.replicas }}
  # The first pod is not ready without the others, so they cannot wait for it.
  podManagementPolicy: Parallel
  # With Parallel, a RollingUpdate deletes a pod while one with a lower number is down. The Job in rollout.yaml does not.
  updateStrategy:
    type: OnDelete
    # Removes the default that an installed release has, which Kubernetes rejects beside OnDelete.
    rollingUpdate: null
  # How long a restarted node has to stay ready before that Job stops the next one.
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "phantomdb.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "phantomdb.podLabels" (dict "root" . "name" "phantomdb") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      automountServiceAccountToken: false
      # The variables of a service named phantomdb would begin like the server's own options.
      enableServiceLinks: false
      {{- include "phantomdb.podSettings" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "phantomdb.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "phantomdb.selector" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels:
              {{- include "phantomdb.selector" . | nindent 14 }}
      {{- with include "phantomdb.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- if or (include "phantomdb.readsNodeLabels" .) (.Values.restore).from }}
      initContainers:
      {{- end }}
      {{- if include "phantomdb.readsNodeLabels" . }}
        - name: locality
          {{- include "phantomdb.containerSettings" . | nindent 10 }}
          {{- include "phantomdb.apiScript" (dict "root" . "files" (list "locality.sh")) | nindent 10 }}
            - {name: LOCALITY_FILE, value: /data/locality}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          {{- /* The server's, so that the pod's requests and its quality of service stay the same. */}}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      {{- end }}
      {{- if (.Values.restore).from }}
        - name: restore
          {{- include "phantomdb.containerSettings" . | nindent 10 }}
          {{- include "phantomdb.script" (dict "root" . "files" (list "pod.sh" "restore.sh")) | nindent 10 }}
          args:
            {{- range $key, $value := .Values.restore }}
            {{- if $value }}
            - {{ printf "--%s=%s" (kebabcase $key) $value | quote }}
            {{- end }}
            {{- end }}
          {{- include "phantomdb.nodeContainer" . | nindent 10 }}
      {{- else if values (.Values.restore | default dict) | compact }}
      {{- fail "a restore needs restore.from" }}
      {{- end }}
      containers:
        - name: phantomdb
          {{- include "phantomdb.containerSettings" . | nindent 10 }}
          {{- include "phantomdb.script" (dict "root" . "files" (list "pod.sh" "start.sh")) | nindent 10 }}
          args:
            - start
            # Below the volume's root, which belongs to root and may hold lost+found.
            - --data-dir=/data/db
            - --sql-addr=0.0.0.0:5432
            - --http-addr=0.0.0.0:8080
            - --rpc-addr=0.0.0.0:7432
            - --advertise-addr=$(POD_NAME).{{ include "phantomdb.domain" . }}:7432
            - --join={{ include "phantomdb.join" . }}
            - --join-token-file=/secrets/join/token
            - --password-file=/secrets/password/password
            {{- with .Values.locality }}
            - {{ printf "--locality=%s" . | quote }}
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - --tls-cert=/secrets/tls/tls.crt
            - --tls-key=/secrets/tls/tls.key
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "phantomdb.nodeContainer" . | nindent 10 }}
          ports:
            - {name: sql, containerPort: 5432}
            - {name: rpc, containerPort: 7432}
            - {name: http, containerPort: 8080}
          # Not /ready: a node that waits for a majority is sound, and a restart would not help it.
          startupProbe:
            {{- include "phantomdb.healthCheck" . | nindent 12 }}
            periodSeconds: 2
            failureThreshold: 300
          # One failed probe may be a failover, which all nodes see at once.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 2
            failureThreshold: 3
          livenessProbe:
            {{- include "phantomdb.healthCheck" . | nindent 12 }}
            periodSeconds: 10
            failureThreshold: 6
          lifecycle:
            # The service sends new clients here for a short time after the pod was instructed to end.
            preStop:
              exec: {command: [sleep, "5"]}
      volumes:
        - {name: tmp, emptyDir: {}}
        # Mode 288 is 0440: the files belong to root and to fsGroup.
        - name: join-token
          secret: {secretName: {{ include "phantomdb.tokenSecret" . | quote }}, defaultMode: 288}
        - name: password
          secret: {secretName: {{ include "phantomdb.passwordSecret" . | quote }}, defaultMode: 288}
        - name: initialized
          secret: {secretName: {{ include "phantomdb.name" . }}-initialized, defaultMode: 288, optional: true}
        {{- if include "phantomdb.readsNodeLabels" . }}
        # Only the init container mounts it: the server has no access to Kubernetes.
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 600}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- with (.Values.encryption).existingSecret }}
        - name: encryption-keys
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          # files/storage.sh expects the size on the last line.
          requests: {storage: {{ .Values.storage.size }}}
