# Runs a cluster of three nodes on one machine:
#   docker compose up
# Clients connect to http://127.0.0.1:4437, :4447 or :4457. Every node accepts every request.
#
# Also runs Prometheus with the alerts (port 9090) and Grafana with the dashboard (port 3000, no password):
#   docker compose --profile metrics up
#
# Also runs an S3 server (profile tier), to which the nodes move old data:
#   docker compose --env-file tier.env up
#
# Stops everything, including the services of profiles:
#   docker compose --profile '*' down
name: mainstem

x-node: &node
  image: ${MAINSTEM_IMAGE:-mainstem:dev}
  pull_policy: never # join-token pulls or builds the image
  restart: unless-stopped
  depends_on:
    join-token: {condition: service_completed_successfully}
  stop_grace_period: 40s # must be longer than server.shutdown_timeout
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  healthcheck:
    test: ["CMD", "/mainstem", "health", "--ready"]
    interval: 5s
    timeout: 6s
    start_period: 60s
    retries: 3

x-environment: &environment
  DS_SERVER__BIND_ADDRESS: 0.0.0.0:4437
  # The ports are published only on this machine. Before you publish them further, replace this with DS_AUTH__API_KEY.
  DS_AUTH__ALLOW_ANONYMOUS: "true"
  DS_CLUSTER__PEER_ADDRESS: 0.0.0.0:4438
  DS_CLUSTER__GOSSIP_ADDRESS: 0.0.0.0:4439
  DS_CLUSTER__JOIN: node1:4439,node2:4439,node3:4439
  DS_CLUSTER__BOOTSTRAP_EXPECT: "3"
  DS_CLUSTER__JOIN_TOKEN_FILE: /join/join-token
  DS_TIER__URL: ${MAINSTEM_TIER_URL:-}
  DS_TIER__LOCAL_BYTES: ${MAINSTEM_TIER_LOCAL_BYTES:-}
  AWS_ACCESS_KEY_ID: ${MAINSTEM_TIER_KEY:-}
  AWS_SECRET_ACCESS_KEY: ${MAINSTEM_TIER_SECRET:-}

services:
  # Creates the join token, with which the nodes authenticate each other. Keeps an existing token.
  # Only this service builds the image: parallel builds of one tag can fail with "already exists".
  join-token:
    <<: *node
    pull_policy: missing
    build:
      context: ../..
      args:
        VERSION: ${VERSION:-dev}
    depends_on: {}
    command: [cluster, new-token, --file, /data/join-token]
    volumes: [join:/data]
    restart: on-failure
    network_mode: none
    healthcheck: {disable: true}
  node1:
    <<: *node
    environment: {<<: *environment, DS_CLUSTER__NODE_ID: node1, DS_CLUSTER__ADVERTISE_HOST: node1}
    volumes: [node1:/data, join:/join:ro]
    ports: ["127.0.0.1:4437:4437"]
  node2:
    <<: *node
    environment: {<<: *environment, DS_CLUSTER__NODE_ID: node2, DS_CLUSTER__ADVERTISE_HOST: node2}
    volumes: [node2:/data, join:/join:ro]
    ports: ["127.0.0.1:4447:4437"]
  node3:
    <<: *node
    environment: {<<: *environment, DS_CLUSTER__NODE_ID: node3, DS_CLUSTER__ADVERTISE_HOST: node3}
    volumes: [node3:/data, join:/join:ro]
    ports: ["127.0.0.1:4457:4437"]
  s3:
    profiles: [tier]
    image: versity/versitygw:v1.8.0
    command: [--port, ":7070", --quiet, posix, /buckets]
    restart: unless-stopped
    environment:
      ROOT_ACCESS_KEY: ${MAINSTEM_TIER_KEY:-}
      ROOT_SECRET_KEY: ${MAINSTEM_TIER_SECRET:-}
    volumes: [s3:/buckets/mainstem] # Each folder is a bucket.
  prometheus:
    profiles: [metrics]
    image: prom/prometheus:v3.5.0
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --web.external-url=http://127.0.0.1:9090
      - --web.user-assets=/etc/prometheus/docs # for the links from alerts to runbooks
    volumes:
      - ../../docs:/etc/prometheus/docs:ro
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/mainstem.rules.yml:/etc/prometheus/mainstem.rules.yml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]
  grafana:
    profiles: [metrics]
    image: grafana/grafana:12.2.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/mainstem.json
    volumes:
      - ./grafana/datasources.yml:/etc/grafana/provisioning/datasources/mainstem.yml:ro
      - ./grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/mainstem.yml:ro
      - ../grafana:/var/lib/grafana/dashboards:ro
    depends_on: [prometheus]
    ports: ["127.0.0.1:3000:3000"]

volumes:
  join:
  node1:
  node2:
  node3:
  prometheus:
  s3:
