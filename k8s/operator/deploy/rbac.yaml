apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: phantomdb-operator}
rules:
  - {apiGroups: [phantomdb.io], resources: [phantomclusters], verbs: [get, list]}
  - {apiGroups: [phantomdb.io], resources: [phantomclusters/status], verbs: [update]}
  - {apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [list, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/eviction, events], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], verbs: [get, create, patch]}
  # Some platforms let only those who may delete an object set its owner.
  - {apiGroups: [""], resources: [services], verbs: [get, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch, delete]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get]}
  # For the region and zone of a pod.
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
  # For the adoption of a Helm release.
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: phantomdb-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: phantomdb-operator}
subjects:
  - {kind: ServiceAccount, name: phantomdb-operator, namespace: phantomdb-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: phantomdb-operator, namespace: phantomdb-system}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [phantomdb-operator], verbs: [get, update]}
  # Kubernetes cannot restrict this verb to a name.
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: phantomdb-operator, namespace: phantomdb-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: phantomdb-operator}
subjects:
  - {kind: ServiceAccount, name: phantomdb-operator, namespace: phantomdb-system}
