# Combinations of values with which the tests check the chart, by a name for the subtest.

defaults: {}

one node:
  replicaCount: 1

five nodes:
  replicaCount: 5

full name:
  fullnameOverride: streams
  clusterDomain: example.internal
  commonLabels:
    team: data

digest:
  image:
    digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    repository: registry.example/m
  imagePullSecrets:
  - name: pull

tls:
  tls:
    client:
      mode: tls
      secretName: certificate

mtls:
  tls:
    client:
      mode: mtls
      secretName: certificate
      caKey: authorities.pem

peer tls:
  tls:
    peer:
      mode: permissive
      secretName: peers

auth:
  auth:
    existingSecret: auth
    apiKeys: keys.toml
    jwtKey: jwt.pem
    jwks: jwks.json
    signedUrlSecrets: urls
  tests:
    authSecret: bearer

webhooks:
  webhooks:
    keyEncryptionKey:
      existingSecret: kek
  cluster:
    adminToken:
      existingSecret: token
      key: value
    joinToken:
      existingSecret: join
      key: value

ingress:
  ingress:
    enabled: true
    className: nginx
    hosts:
    - host: streams.example
      paths:
      - /v1/stream
    tls:
    - hosts:
      - streams.example
      secretName: web

ingress with tls:
  tls:
    client:
      mode: tls
      secretName: c
  ingress:
    enabled: true
    hosts:
    - host: a.example
    - host: b.example

monitoring:
  metrics:
    serviceMonitor:
      enabled: true
      labels:
        release: prometheus
      interval: 30s
    prometheusRule:
      enabled: true
      labels:
        role: alerts
    dashboard:
      enabled: true
  networkPolicy:
    monitoring:
    - namespaceSelector:
        matchLabels:
          name: monitoring

backup:
  backup:
    location: s3://bucket/main?region=eu-west-1
    existingSecret: bucket

runbooks:
  metrics:
    prometheusRule:
      enabled: true
      docsURL: https://git.example/docs/

network policy:
  networkPolicy:
    clients:
    - podSelector:
        matchLabels:
          app: web
    egress: []

storage:
  persistence:
    size: 100Gi
    storageClass: fast
    accessMode: ReadWriteOncePod
    whenDeleted: Delete
    whenScaled: Delete

settings:
  config:
    limits:
      max_body_bytes: 20MiB
      max_live_readers: 1000000
    http:
      cors_origins:
      - a.example
      - b.example
    observability:
      log_format: json
    auth:
      allow_anonymous: true

scheduling:
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            app.kubernetes.io/instance: mainstem
            app.kubernetes.io/name: mainstem
            app.kubernetes.io/component: node
  topologySpreadConstraints: []
  nodeSelector:
    disk: ssd
  tolerations:
  - key: db
    operator: Exists
  priorityClassName: high

load balancer:
  service:
    type: LoadBalancer
    port: 80
    annotations:
      a.example/b: c
  serviceAccount:
    annotations:
      a.example/b: c
  podLabels:
    a: b
  podAnnotations:
    a: b
  probes:
    readiness:
      periodSeconds: 5
  shutdown:
    timeoutSeconds: 60

tier:
  tier:
    existingSecret: bucket-credentials
  config:
    tier:
      url: s3://bucket/mainstem?region=eu-west-1
      local_bytes: 4GiB

extras:
  extraEnv:
  - name: A
    value: b
  extraEnvFrom:
  - configMapRef:
      name: c
  extraArgs:
  - --raft-segment-bytes
  - 32MiB
  extraVolumes:
  - name: x
    emptyDir: {}
  extraVolumeMounts:
  - name: x
    mountPath: /x

disabled parts:
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 0
  serviceAccount:
    create: false
  decommission:
    enabled: false
  tests:
    enabled: false

wildcard hosts:
  tls:
    client:
      mode: tls
      secretName: c
  ingress:
    enabled: true
    annotations: null
    hosts:
    - host: "*.streams.example"
    - host: "*"

jobs:
  config: {auth: {allow_anonymous: true}}
  backup:
    location: s3://bucket/main
    existingSecret: bucket
  tls:
    client:
      mode: tls
      secretName: c
  trustedCA:
    configMap: company
    key: bundle.pem
  nodeSelector:
    disk: ssd
  priorityClassName: high
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions:
          - {key: pool, operator: Exists}
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            app.kubernetes.io/instance: mainstem
  podLabels:
    identity: "true"
  podAnnotations:
    role: streams
    sidecar: "true"
  jobs:
    podAnnotations:
      sidecar: "false"
  extraEnv:
  - {name: HTTPS_PROXY, value: "http://proxy:3128"}
  - {name: AWS_ACCESS_KEY_ID, value: of-the-nodes}
  extraEnvFrom:
  - configMapRef: {name: more}
  extraVolumes:
  - {name: ca, emptyDir: {}}
  extraVolumeMounts:
  - {name: ca, mountPath: /etc/mainstem/ca}
  - {name: data, mountPath: /scratch, subPath: scratch}
read replicas:
  readReplicas:
    count: 2
  ingress:
    enabled: true
    hosts:
    - {host: streams.example.com}
    - {host: read.example.com, readReplicas: true}
