# Three nodes on one machine. docs/guide/cluster.md#containers describes the steps.
name: argosy

x-environment: &environment
  ARGOSY_JOIN: argosy1:4480,argosy2:4480,argosy3:4480
  ARGOSY_TLS_DIR: /etc/argosy/tls
  ARGOSY_HTTP: 0.0.0.0:4580
  ARGOSY_PG_LISTEN: 0.0.0.0:5432
  ARGOSY_POSTGRES_DEFAULTS: "true"

x-node: &node
  image: argosy
  depends_on:
    certificates: {condition: service_completed_successfully}
  init: true
  # This also starts the node after a reboot. Stop a decommissioned node's service, or it is started again and again.
  restart: unless-stopped
  # On SIGTERM, a node transfers its leaderships and flushes its data.
  stop_grace_period: 60s
  # The node's memory budget is three quarters of this.
  mem_limit: 1g
  healthcheck:
    test:
      - CMD
      - python
      - -c
      - >-
        import ssl, urllib.request;
        urllib.request.urlopen("https://localhost:4580/health/ready",
        context=ssl.create_default_context(cafile="/etc/argosy/tls/ca.crt"))
    interval: 10s
    timeout: 5s
    start_period: 60s

services:
  # The first run creates an authority and the nodes' certificate. The nodes never see the authority's key.
  certificates:
    image: argosy
    entrypoint: [sh, -ec]
    command:
      - |
        cd /etc/argosy
        test -e authority/ca.key || argosy cert ca authority
        test -e tls/node.crt || argosy cert node tls --authority authority \
          --host localhost --host argosy1 --host argosy2 --host argosy3
    volumes: [authority:/etc/argosy/authority, tls:/etc/argosy/tls]

  argosy1:
    <<: *node
    environment: {<<: *environment, ARGOSY_ADVERTISE: "argosy1:4480"}
    volumes: [data1:/var/lib/argosy, tls:/etc/argosy/tls:ro]
    ports: ["127.0.0.1:5432:5432", "127.0.0.1:4580:4580"]

  argosy2:
    <<: *node
    environment: {<<: *environment, ARGOSY_ADVERTISE: "argosy2:4480"}
    volumes: [data2:/var/lib/argosy, tls:/etc/argosy/tls:ro]
    ports: ["127.0.0.1:5433:5432", "127.0.0.1:4581:4580"]

  argosy3:
    <<: *node
    environment: {<<: *environment, ARGOSY_ADVERTISE: "argosy3:4480"}
    volumes: [data3:/var/lib/argosy, tls:/etc/argosy/tls:ro]
    ports: ["127.0.0.1:5434:5432", "127.0.0.1:4582:4580"]

volumes:
  authority:
  tls:
  data1:
  data2:
  data3:
