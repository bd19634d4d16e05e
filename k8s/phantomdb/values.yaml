# One or two nodes survive no failure, and three survive one. More add space: see docs/operating/placement.md.
# At most 256. Three or more do not shrink below three.
replicas: 3
# A lower `replicas` decommissions nodes and deletes their volumes. The upgrade is refused unless this is the same number.
confirmScaleDownTo: 0
# An empty node looks for the cluster at this many pods, counted from pod 0. A change restarts all pods.
joinPods: 3

# Who waits for the pods and replaces them after an upgrade. `job`: a Job with a Role. `manual`: you do (k8s/README.md).
rollout: job
# Who decommissions the nodes that leave, and grows or deletes volumes: `job` or `manual`, as above.
scaling: job
# How long that Job waits for all of them. The default fits into Helm's --timeout 30m.
decommissionTimeoutSeconds: 1500

# What docker/Dockerfile builds.
image:
  repository: phantomdb
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

joinToken:
  # A Secret with the key `token`, of at least 16 characters. Empty: the chart makes one and keeps it over upgrades.
  existingSecret: ""

password:
  # A Secret with the key `password`: the first one of the role postgres. Empty: the chart makes one and keeps it over upgrades.
  existingSecret: ""

# Encryption at rest, with one of these two. It cannot be turned off again.
encryption:
  # A Secret with the key `keys`: master keys, one a line and the newest first. The nodes notice a change without a restart.
  existingSecret: ""
  # A shell command that prints them.
  keyCommand: ""

tls:
  # A Secret of type kubernetes.io/tls for the SQL port. Empty: each node signs a certificate for itself.
  # The nodes always speak mutual TLS with each other, with certificates that the cluster issues.
  existingSecret: ""

# Take the nodes' --locality, by which votes are spread, from the labels topology.kubernetes.io/region and /zone of each pod's
# machine. The chart creates a ClusterRole for this.
localityFromNode: true
# A --locality to use instead, which needs no ClusterRole. $(NODE_NAME) is the pod's machine. $(REGION) and $(ZONE) are the
# pod's own topology labels, which it has from Kubernetes 1.35 on. Example: region=$(REGION),zone=$(ZONE)
locality: ""

# More options of `phantomdb start` (docs/reference/options.md), such as --memory=50%, and more variables.
extraArgs: []
extraEnv: []
# More volumes and mounts of the nodes, as in a Pod: for access rules, client CAs, passphrases and backup directories.
extraVolumes: []
extraVolumeMounts: []

# A new release starts from a backup, with these options of `phantomdb restore`. A release that has had data ignores them.
restore:
  # A URL, or a directory in extraVolumeMounts.
  from: ""
  # A point in time, or the id of a backup. Empty: the newest state.
  to: ""
  backup: ""
  passphraseFile: ""

# The nodes' service account, which can carry a cloud role for backups.
serviceAccount:
  # Empty: the chart creates NAME-locality, with these annotations.
  existingName: ""
  annotations: {}
# The user, group and fsGroup of all pods. `auto` lets the platform assign them, as OpenShift does. Set it at the installation.
userId: 10001

# The service for clients.
service:
  type: ClusterIP
  port: 5432
  annotations: {}

# A volume for each node. The size can grow if the class allows volume expansion. The class cannot change.
storage:
  size: 20Gi
  # Empty: the default class.
  className: ""

# A node derives --memory and --cpus from these (k8s/README.md).
resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 4Gi

# `required`: no two nodes on one machine, which would fail together. `preferred`: also on fewer machines than nodes.
antiAffinity: required
# When the zones cannot have equal shares of the nodes: ScheduleAnyway or DoNotSchedule.
zoneSpread: ScheduleAnyway
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# The pods of the Jobs get these too.
podLabels: {}

# A PodMonitor for the Prometheus Operator, whose CRDs must be installed.
podMonitor:
  enabled: false
  # The labels by which your Prometheus selects PodMonitors, such as `release: kube-prometheus-stack`.
  labels: {}

# A node needs 5 s to leave the service and at most 10 s to end its transactions and hand over the lease.
terminationGracePeriodSeconds: 60
clusterDomain: cluster.local
