apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: phantomclusters.phantomdb.io
spec:
  group: phantomdb.io
  scope: Namespaced
  names: {kind: PhantomCluster, plural: phantomclusters, singular: phantomcluster}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas, labelSelectorPath: .status.selector}
      additionalPrinterColumns:
        - {name: Replicas, type: integer, jsonPath: .spec.replicas}
        - {name: Ready, type: integer, jsonPath: .status.readyReplicas}
        - {name: Updated, type: integer, jsonPath: .status.updatedReplicas}
        - {name: Status, type: string, jsonPath: '.status.conditions[?(@.type=="Reconciled")].reason'}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Message, type: string, jsonPath: '.status.conditions[?(@.type=="Reconciled")].message'}
      schema:
        openAPIV3Schema:
          description: A PhantomDB cluster. Deleting it keeps the volumes and Secrets.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: >-
                self.spec.credentialsGeneration <= oldSelf.spec.credentialsGeneration + 1
                || has(self.status) && has(self.status.credentialsGeneration) && self.spec.credentialsGeneration <= self.status.credentialsGeneration + 1
              message: raise credentialsGeneration by one, since each step is a rotation
          properties:
            metadata:
              type: object
              properties:
                name: {type: string, maxLength: 52, pattern: "^[a-z]([-a-z0-9]*[a-z0-9])?$"}
            spec:
              type: object
              required: [image, replicas, storage]
              x-kubernetes-validations:
                - rule: has(self.encryption) || !has(oldSelf.encryption)
                  message: encryption cannot be turned off
                - rule: "!has(self.encryption) || !has(self.backup) || has(self.backup.passphraseSecret)"
                  message: the backups of an encrypted cluster need a passphraseSecret
                - rule: has(oldSelf.restoreFrom) || !has(self.restoreFrom)
                  message: only a new cluster can be restored
                - rule: has(self.helmRelease) == has(oldSelf.helmRelease) && (!has(self.helmRelease) || self.helmRelease == oldSelf.helmRelease)
                  message: helmRelease cannot change
                - rule: "!has(self.helmRelease) || !has(self.restoreFrom)"
                  message: an adopted release cannot be restored
              properties:
                image:
                  description: The server's image.
                  type: string
                  pattern: ^\S+$
                replicas:
                  description: The number of nodes. A lower one decommissions nodes and deletes their volumes.
                  type: integer
                  minimum: 1
                  maximum: 256
                  x-kubernetes-validations:
                    - {rule: self >= 3 || self >= oldSelf, message: a cluster cannot shrink to fewer than 3 nodes}
                storage:
                  description: The volume of each node.
                  type: object
                  required: [size]
                  properties:
                    size:
                      description: A larger size grows the volumes. A smaller one applies only to new volumes.
                      type: string
                      pattern: ^[1-9][0-9]{0,5}(\.[0-9]{1,3})?[MGT]i?$
                    className:
                      description: The StorageClass of new volumes, if not the default one.
                      <<: &name {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"}
                resources:
                  description: Of the server's container. A node derives --memory and --cpus from them.
                  type: object
                  default: {requests: {cpu: "1", memory: 2Gi}, limits: {memory: 4Gi}}
                  properties:
                    requests: &quantities {type: object, additionalProperties: {x-kubernetes-int-or-string: true}}
                    limits: *quantities
                antiAffinity:
                  description: With `preferred`, nodes may share a machine.
                  type: string
                  enum: [required, preferred]
                  default: required
                userId:
                  description: The user, group and fsGroup of the pods. `auto` lets the platform assign them, as OpenShift does.
                  x-kubernetes-int-or-string: true
                  default: 10001
                  x-kubernetes-validations:
                    - {rule: "type(self) == int ? self > 0 : self == 'auto'", message: must be a positive number or auto}
                    - {rule: self == oldSelf, message: "userId cannot change, since it owns the files"}
                extraArgs:
                  description: More options of `phantomdb start`.
                  type: array
                  maxItems: 64
                  items:
                    type: string
                    maxLength: 4096
                    x-kubernetes-validations:
                      - rule: "!self.matches('^--(data-dir|[a-z]+-addr|join|password|insecure|encryption-key)')"
                        message: the operator controls this option
                podOverlay:
                  description: A partial Pod that is merged into each pod. The server's container is named phantomdb.
                  type: object
                  properties:
                    metadata:
                      type: object
                      properties:
                        labels: &strings {type: object, additionalProperties: {type: string}}
                        annotations: *strings
                    spec: {type: object, x-kubernetes-preserve-unknown-fields: true}
                accessRules:
                  description: The contents of a pg_hba.conf. Whoever can read the pods sees them.
                  type: string
                  minLength: 1
                  maxLength: 65536
                tlsSecret:
                  description: A Secret of type kubernetes.io/tls for the SQL port. A renewed certificate restarts the pods.
                  <<: *name
                encryption:
                  description: The source of the master keys for encryption at rest.
                  type: object
                  x-kubernetes-validations:
                    - {rule: has(self.keySecret) != has(self.keyCommand), message: give either keySecret or keyCommand}
                  properties:
                    keySecret:
                      description: A Secret whose entry `keys` has one key a line, the newest first.
                      <<: *name
                    keyCommand:
                      description: A shell command that prints the same.
                      type: string
                      minLength: 1
                credentialsGeneration:
                  description: Raise it to replace the cluster's certificate authority and join token.
                  type: integer
                  minimum: 1
                  maximum: 1000
                  default: 1
                backup:
                  description: A backup schedule, with the options of CREATE BACKUP SCHEDULE.
                  type: object
                  required: [location]
                  x-kubernetes-validations:
                    - rule: >-
                        self.location != oldSelf.location || has(self.passphraseSecret) == has(oldSelf.passphraseSecret)
                        && (!has(self.passphraseSecret) || self.passphraseSecret == oldSelf.passphraseSecret)
                      message: another passphrase needs another location
                  properties:
                    location: &location
                      description: A URL, or a directory that podOverlay mounts in all pods.
                      type: string
                      maxLength: 2048
                      pattern: ^(/|s3://|gs://|az://).+$
                    every:
                      <<: &interval {type: string, pattern: "^[1-9][0-9]{0,3} (second|minute|hour|day|week)s?$"}
                      default: 1 hour
                    fullEvery: {<<: *interval, default: 1 day}
                    keep: {<<: *interval, default: 7 days}
                    archive: {type: boolean, default: true}
                    takeOver: {type: boolean, default: false}
                    passphraseSecret: &passphrase
                      description: A Secret with the entry `passphrase`.
                      <<: *name
                restoreFrom:
                  description: A new cluster starts from this backup. One that has had data never restores again.
                  type: object
                  required: [location]
                  properties:
                    location: *location
                    to: {type: string, description: "A point in time, if not the newest."}
                    backup: {type: string, description: The id of a backup.}
                    passphraseSecret: *passphrase
                service:
                  description: The Service for clients.
                  type: object
                  default: {}
                  properties:
                    type: {type: string, enum: [ClusterIP, NodePort, LoadBalancer], default: ClusterIP}
                    port: {type: integer, minimum: 1, maximum: 65535, default: 5432}
                    annotations: *strings
                disruptionBudget:
                  description: Whether a PodDisruptionBudget limits evictions to one at a time.
                  type: boolean
                  default: true
                helmRelease:
                  description: The Helm release to adopt. The resource needs the name of its StatefulSet.
                  <<: *name
                clusterDomain:
                  description: The DNS domain of the Kubernetes cluster.
                  <<: *name
                  default: cluster.local
                  x-kubernetes-validations:
                    - {rule: self == oldSelf, message: clusterDomain cannot change}
                paused:
                  description: The operator changes nothing, and replaces no deleted pod.
                  type: boolean
                  default: false
            status:
              type: object
              properties:
                observedGeneration: {type: integer}
                replicas: {type: integer}
                readyReplicas: {type: integer}
                updatedReplicas: {type: integer}
                selector: {type: string}
                clusterId: {type: string}
                credentialsGeneration: {type: integer}
                lastBackup: {type: string}
                hasBackupSchedule: {type: boolean}
                masterKeys:
                  description: Digests of the master keys that a node may still use.
                  type: array
                  items: {type: string}
                stableTemplate:
                  description: The last settings with which a pod has become ready.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, observedGeneration, lastTransitionTime]
                    properties:
                      type: {type: string}
                      status: {type: string}
                      reason: {type: string}
                      message: {type: string}
                      observedGeneration: {type: integer}
                      lastTransitionTime: {type: string, format: date-time}
