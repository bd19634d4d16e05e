apiVersion: v1
kind: Namespace
metadata:
  name: phantomdb-system
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: phantomdb-operator, namespace: phantomdb-system}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: phantomdb-operator, namespace: phantomdb-system}
spec:
  # The replicas create a Lease, and only its holder acts. The other takes over if its machine fails.
  replicas: 2
  selector: &selector
    matchLabels: {app.kubernetes.io/name: phantomdb-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: phantomdb-operator}
    spec:
      serviceAccountName: phantomdb-operator
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: *selector}
      containers:
        - name: operator
          image: phantomdb-operator:0.2.0
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 1Gi}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
