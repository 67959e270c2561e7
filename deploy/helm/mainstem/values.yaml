# All values of the chart and their defaults. A comment that starts with "# --" is the description
# in README.md. "# @schema" adds rules to values.schema.json. `make docs` generates both files from
# this file.

# -- Number of nodes. Three nodes tolerate the loss of one, five the loss of two. If an upgrade lowers this value, a hook first removes the members with the highest numbers from the cluster.
# @schema {"minimum": 1, "maximum": 9}
replicaCount: 3

# -- Run idle pods instead of nodes, so that `kubectl exec` can restore a backup or recover a lost quorum on their volumes. The cluster is down meanwhile. The value itself changes no data. See docs/guides/kubernetes.md.
maintenance: false

# -- Update strategy of the StatefulSets. Maintenance mode ignores it; remove a partition before you leave that mode.
# @schema {"additionalProperties": true, "properties": {"type": {"enum": ["RollingUpdate", "OnDelete"]}}}
updateStrategy:
  type: RollingUpdate

readReplicas:
  # -- Number of read replicas: nodes that serve clients through the Service RELEASE-read, and never vote. They have the settings of the other nodes. Their volumes are deleted after a scale-down.
  # @schema {"minimum": 0, "maximum": 32}
  count: 0
  # -- Resources of a read replica. The default is the value of resources.
  # @schema {"additionalProperties": true}
  resources: {}
  # -- Annotations of the Service of the read replicas.
  # @schema {"additionalProperties": {"type": "string"}}
  serviceAnnotations: {}

# -- Replaces the name of the chart in the names of all objects.
nameOverride: ""
# -- Replaces the complete name. The names of the nodes start with it, so it cannot change after the installation.
fullnameOverride: ""
# -- DNS domain of the Kubernetes cluster. Nodes connect to each other by names in this domain.
# @schema {"minLength": 1}
clusterDomain: cluster.local
# -- Labels of all objects.
# @schema {"additionalProperties": {"type": "string"}}
commonLabels: {}

image:
  # -- Image without tag. Build and push it first: see docs/releases.md. `make release` sets it in the packaged chart.
  # @schema {"pattern": "^[^/]"}
  repository: localhost/mainstem
  # -- Tag of the image. The default is the appVersion of the chart.
  tag: ""
  # -- Digest of the image (`sha256:…`). If it is set, the tag is ignored.
  # @schema {"pattern": "^(sha256:[0-9a-f]{64})?$"}
  digest: ""
  # -- When Kubernetes pulls the image. With Always, a node cannot restart while the registry is unavailable.
  # @schema {"enum": ["IfNotPresent", "Always", "Never"]}
  pullPolicy: IfNotPresent
# -- Secrets with the credentials of the registry.
# @schema {"items": {"type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"], "additionalProperties": false}}
imagePullSecrets: []

cluster:
  # -- Number of new nodes that create the cluster together (cluster.bootstrap_expect). The default is 3, or replicaCount if it is lower. Maintenance mode needs it to equal replicaCount.
  # @schema {"type": ["integer", "null"], "minimum": 1, "maximum": 9}
  bootstrapExpect: null
  adminToken:
    # -- Secret with the token that administrative requests need (cluster.admin_token). By default the chart creates one and keeps it. Tools that only render templates need this value.
    existingSecret: ""
    # -- Key of the token in that Secret.
    # @schema {"minLength": 1}
    key: token
  joinToken:
    # -- Secret with the join token of the nodes (cluster.join_token_file). By default the chart creates one and keeps it. Tools that only render templates need this value. `mainstem cluster new-token` prints a new token.
    existingSecret: ""
    # -- Key of the token in that Secret. To replace the token, write one token per line: nodes use the first and accept all.
    # @schema {"minLength": 1}
    key: join-token

# -- Settings from docs/configuration.md, for example `limits: {max_body_bytes: 20MiB}`. The chart rejects settings that it sets itself.
# @settings
config: {}

shutdown:
  # -- Maximum duration of a shutdown (server.shutdown_timeout). A node waits up to 60 % of this time until the other nodes have a quorum without it. Set it higher than the time that a node needs to restart and catch up.
  # @schema {"minimum": 10, "maximum": 3600}
  timeoutSeconds: 120
  # -- Time in which a stopping node closes the connections of its live readers (server.drain_spread). Set it higher than the time that proxies need to notice that the pod is stopping.
  # @schema {"minimum": 0, "maximum": 300}
  drainSpreadSeconds: 5
  # -- Seconds that Kubernetes waits after timeoutSeconds before it kills the node.
  # @schema {"minimum": 5, "maximum": 3600}
  graceExtraSeconds: 15

tls:
  client:
    # -- Protocol for clients: http, tls, or mtls (TLS with client certificates).
    # @schema {"enum": ["http", "tls", "mtls"]}
    mode: http
    # -- Secret of type kubernetes.io/tls with tls.crt and tls.key. Nodes read a changed certificate without a restart.
    secretName: ""
    # -- Key of the CA certificates in that Secret. Nodes use them to verify client certificates (mtls), and `helm test` uses them to verify the nodes.
    # @schema {"minLength": 1}
    caKey: ca.crt
  peer:
    # -- Whether nodes verify each other's certificates (cluster.tls.mode). The join token encrypts their connections in every mode. To change a running cluster from off to required, first upgrade to permissive.
    # @schema {"enum": ["off", "permissive", "required"]}
    mode: "off"
    # -- Secret of type kubernetes.io/tls with tls.crt and tls.key. The certificate needs the name `*.RELEASE-peers.NAMESPACE.svc.DOMAIN`, with read replicas also `*.RELEASE-read-peers.NAMESPACE.svc.DOMAIN`, and both server and client authentication. Nodes read a changed certificate without a restart.
    secretName: ""
    # -- Key of the CA certificates in that Secret. These CAs must sign certificates for nodes only.
    # @schema {"minLength": 1}
    caKey: ca.crt

auth:
  # -- Generate an API key for all streams when a release is installed without another credential. The notes of `helm install` show how to read it. Set it to false to revoke this key, or if the nodes get a credential from extraEnvFrom.
  generateKey: true
  # -- Secret with the key and the files below. Nodes read changed files without a restart, except the secrets for signed URLs.
  existingSecret: ""
  # -- Key of a single API key in that Secret (auth.api_key). It replaces the generated one.
  apiKey: ""
  # -- Key of the TOML file with API keys in that Secret (auth.api_keys_path).
  apiKeys: ""
  # -- Key of the PEM file that verifies JWTs in that Secret (auth.jwt.key_path).
  jwtKey: ""
  # -- Key of the JWKS file in that Secret (auth.jwt.jwks_path).
  jwks: ""
  # -- Key of the file with the secrets for signed URLs in that Secret (auth.signed_url.secret_path).
  signedUrlSecrets: ""

webhooks:
  keyEncryptionKey:
    # -- Secret with the key that encrypts the signing keys of webhooks (webhooks.key_encryption_key_file).
    existingSecret: ""
    # -- Key of the encryption key in that Secret.
    # @schema {"minLength": 1}
    key: key

persistence:
  # -- Size of the volume of each node. An upgrade cannot change it. To grow the volumes, change the size of the existing claims.
  # @schema {"pattern": "^[0-9]+(\\.[0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$"}
  size: 20Gi
  # -- Storage class of the volumes. The default is the default class of the Kubernetes cluster. An upgrade cannot change it.
  storageClass: ""
  # -- Access mode of the volumes. An upgrade cannot change it.
  # @schema {"enum": ["ReadWriteOnce", "ReadWriteOncePod"]}
  accessMode: ReadWriteOnce
  # -- Whether Kubernetes keeps the volumes when the release is deleted.
  # @schema {"enum": ["Retain", "Delete"]}
  whenDeleted: Retain
  # -- Whether Kubernetes keeps the volumes of removed pods after a scale-down. With Retain, you can undo an accidental `kubectl scale`. Before you scale up again after a real scale-down, delete these volumes.
  # @schema {"enum": ["Retain", "Delete"]}
  whenScaled: Retain

# -- Resources of a node. There is no CPU limit, because it would delay appends.
# @schema {"additionalProperties": true}
resources:
  requests:
    cpu: 250m
    memory: 512Mi
    ephemeral-storage: 64Mi
  limits:
    memory: 1Gi
    ephemeral-storage: 256Mi

serviceAccount:
  # -- Create a ServiceAccount for the nodes. It has no permissions, and its token is not mounted.
  create: true
  # -- Name of the ServiceAccount. The default is the complete name of the release.
  name: ""
  # -- Annotations of the ServiceAccount.
  # @schema {"additionalProperties": {"type": "string"}}
  annotations: {}

service:
  # -- Type of the Service for clients.
  # @schema {"enum": ["ClusterIP", "NodePort", "LoadBalancer"]}
  type: ClusterIP
  # -- Port of the Service for clients.
  # @schema {"minimum": 1, "maximum": 65535}
  port: 4437
  # -- Annotations of the Service for clients.
  # @schema {"additionalProperties": {"type": "string"}}
  annotations: {}

ingress:
  # -- Create an Ingress.
  enabled: false
  # -- Class of the Ingress. The default is the default class of the Kubernetes cluster.
  className: ""
  # -- Annotations of the Ingress. The defaults turn off buffering and the body size limit in ingress-nginx, which is retired. docs/guides/proxies.md covers other controllers.
  # @schema {"additionalProperties": {"type": "string"}}
  annotations:
    nginx.ingress.kubernetes.io/proxy-buffer-size: 8k
    nginx.ingress.kubernetes.io/proxy-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-next-upstream: error
  # -- Host names, each with its paths. A name can begin with `*.`, and `*` stands for all names. The default path is `/`. With `readReplicas: true`, the read replicas serve the host.
  # @schema {"items": {"type": "object", "properties": {"host": {"type": "string", "minLength": 1}, "readReplicas": {"type": "boolean"}, "paths": {"type": "array", "items": {"type": "string", "pattern": "^/"}}}, "required": ["host"], "additionalProperties": false}}
  hosts: []
  # -- The field `spec.tls` of the Ingress.
  # @schema {"items": {"type": "object", "properties": {"hosts": {"type": "array", "items": {"type": "string"}}, "secretName": {"type": "string"}}, "additionalProperties": false}}
  tls: []

podDisruptionBudget:
  # -- Create a PodDisruptionBudget, which limits how many nodes Kubernetes evicts at the same time.
  enabled: true
  # -- Number of nodes that can be unavailable because of evictions.
  # @schema {"minimum": 0}
  maxUnavailable: 1

# -- Affinity of the pods. By default, Kubernetes prefers different machines for them. Jobs get only nodeAffinity.
# @schema {"additionalProperties": true}
affinity: {}
# -- Topology spread constraints of the pods. By default, Kubernetes prefers different zones for them.
# @schema {"type": ["array", "null"], "items": {"type": "object"}}
topologySpreadConstraints: null
# -- Labels that a machine needs to run a node or a job.
# @schema {"additionalProperties": {"type": "string"}}
nodeSelector: {}
# -- Tolerations of the pods.
# @schema {"items": {"type": "object"}}
tolerations: []
# -- Priority class of the pods.
priorityClassName: ""
# -- More labels of the pods of nodes and jobs.
# @schema {"additionalProperties": {"type": "string"}}
podLabels: {}
# -- Annotations of the pods of nodes and jobs.
# @schema {"additionalProperties": {"type": "string"}}
podAnnotations: {}

# -- Security context of all pods. Set a field to null to remove it, as OpenShift requires for runAsUser, runAsGroup and fsGroup.
# @schema {"additionalProperties": true}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# -- Security context of all containers. Set a field to null to remove it.
# @schema {"additionalProperties": true}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities:
    drop: [ALL]
  seccompProfile:
    type: RuntimeDefault

jobs:
  # -- Labels of the pods of the backup, the scale-down and the test. They override podLabels.
  # @schema {"additionalProperties": {"type": "string"}}
  podLabels: {}
  # -- Annotations of these pods. They override podAnnotations, for example to omit a sidecar that keeps a job from ending.
  # @schema {"additionalProperties": {"type": "string"}}
  podAnnotations: {}

trustedCA:
  # -- ConfigMap with CA certificates that nodes and jobs trust in addition to the public ones, for example for an object store.
  configMap: ""
  # -- Secret with these certificates, in place of the ConfigMap.
  secret: ""
  # -- Key of the PEM file in the ConfigMap or Secret.
  # @schema {"minLength": 1}
  key: ca.crt

probes:
  startup:
    # -- Seconds between checks whether a node has started: it has opened and verified its data.
    # @schema {"minimum": 1}
    periodSeconds: 2
    # -- Number of failed checks after which Kubernetes restarts the node. The default allows one hour.
    # @schema {"minimum": 1}
    failureThreshold: 1800
  readiness:
    # -- Seconds between checks whether a node can serve requests.
    # @schema {"minimum": 1}
    periodSeconds: 2
    # -- Number of consecutive failed checks after which clients are no longer sent to the node.
    # @schema {"minimum": 1}
    failureThreshold: 2
  liveness:
    # -- Seconds between checks whether the process responds. They do not depend on the other nodes, the disk or the leader.
    # @schema {"minimum": 1}
    periodSeconds: 10
    # -- Number of consecutive failed checks after which Kubernetes restarts the node.
    # @schema {"minimum": 1}
    failureThreshold: 6

tier:
  # -- Secret with the credentials for `config.tier.url`. Its keys become environment variables of the nodes.
  existingSecret: ""

backup:
  # -- Destination of scheduled backups: an s3://, gs:// or azblob:// URL. Empty: no CronJob.
  # @schema {"pattern": "^((s3|gs|azblob)://.+)?$"}
  location: ""
  # -- Schedule of the CronJob, in UTC. An alert fires if the last backup is older than 26 hours.
  # @schema {"minLength": 1}
  schedule: "17 2 * * *"
  # -- Secret whose keys become environment variables of backups and restores, such as AWS_ACCESS_KEY_ID.
  existingSecret: ""
  # -- Seconds after which Kubernetes stops a backup, so that the next one can start.
  # @schema {"minimum": 1}
  timeoutSeconds: 21600
  # -- Resources of the backup job. The memory limit is enough for any number of streams.
  # @schema {"additionalProperties": true}
  resources:
    requests:
      cpu: 100m
      memory: 64Mi
      ephemeral-storage: 16Mi
    limits:
      memory: 512Mi
      ephemeral-storage: 64Mi

metrics:
  serviceMonitor:
    # -- Create a ServiceMonitor for the Prometheus Operator.
    enabled: false
    # -- Labels of the ServiceMonitor. Prometheus selects it by them.
    # @schema {"additionalProperties": {"type": "string"}}
    labels: {}
    # -- Interval in which Prometheus reads the metrics.
    # @schema {"pattern": "^[0-9]+(ms|s|m)$"}
    interval: 15s
  prometheusRule:
    # -- Create a PrometheusRule with the alerts. Each alert has a runbook in docs/runbooks.
    enabled: false
    # -- URL of the directory docs in your copy of the repository, for links to runbooks. Empty: Prometheus serves them.
    # @schema {"pattern": "^(https?://[A-Za-z0-9._~:/%@+-]+)?$"}
    docsURL: ""
    # -- Labels of the PrometheusRule. Prometheus selects it by them.
    # @schema {"additionalProperties": {"type": "string"}}
    labels: {}
  dashboard:
    # -- Create a ConfigMap with the dashboard for the sidecar of Grafana.
    enabled: false
    # -- Labels of the ConfigMap. The sidecar selects it by them.
    # @schema {"additionalProperties": {"type": "string"}}
    labels:
      grafana_dashboard: "1"

networkPolicy:
  # -- Create NetworkPolicies. They allow only the nodes of this release to connect to the peer and gossip ports.
  enabled: true
  # -- Who can connect to the client port: the field `from` of a NetworkPolicy. The default is everyone.
  # @schema {"items": {"type": "object"}}
  clients: []
  # -- Who can connect to the admin port, which serves metrics and profiles: the field `from` of a NetworkPolicy. The default is all pods of all namespaces.
  # @schema {"items": {"type": "object"}}
  monitoring: []
  # -- Where nodes can connect to, for example for webhooks and JWKS: the field `egress` of a NetworkPolicy. The default is everywhere. The other nodes and DNS are always allowed.
  # @schema {"items": {"type": "object"}}
  egress:
    - {}

decommission:
  # -- Remove members from the cluster before an upgrade lowers replicaCount or readReplicas.count.
  enabled: true
  # -- Maximum duration of the removal. After it the upgrade fails and changes nothing else.
  # @schema {"minimum": 10}
  timeoutSeconds: 300

tests:
  # -- Create the pod for `helm test`. It appends data and reads it back. If it lacks the credentials for that, it checks that the cluster is ready.
  enabled: true
  # -- Secret with the value of the Authorization header for this test, in the key `authorization`. It must permit the test to create, append to, read and delete its streams. The default is the generated key, or auth.apiKey.
  authSecret: ""

# -- More environment variables of the nodes and jobs.
# @schema {"items": {"type": "object", "required": ["name"]}}
extraEnv: []
# -- ConfigMaps and Secrets with more environment variables of the nodes and jobs.
# @schema {"items": {"type": "object"}}
extraEnvFrom: []
# -- More flags of `mainstem serve`.
# @schema {"items": {"type": "string"}}
extraArgs: []
# -- More volumes of the pods.
# @schema {"items": {"type": "object", "required": ["name"]}}
extraVolumes: []
# -- More volume mounts of the nodes. Jobs get those of extraVolumes.
# @schema {"items": {"type": "object", "required": ["name", "mountPath"]}}
extraVolumeMounts: []
