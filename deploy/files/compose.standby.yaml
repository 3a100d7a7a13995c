# A three-node standby for the primary in compose.yaml. Start both together, with empty volumes.
# Replication needs a token and a certificate:
#   mkdir -m 700 link && openssl rand -hex 32 > link/token
#   openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=link -keyout link/tls.key -out link/tls.crt && chmod 644 link/*
# Then, with the variables of compose.yaml:
#   docker compose -f compose.yaml -f compose.standby.yaml up -d
# Add localhost:5675, 5676 and 5677 to the clients' addresses. The standby's web UI, where you start a
# failover, is at http://localhost:15675. compose.witness.yaml makes the failover automatic.
x-link: &link # the same at both sites, so that they can exchange roles
  UNDERSTUDY_LINK_TLS_CERT: /run/secrets/tls.crt
  UNDERSTUDY_LINK_TLS_KEY: /run/secrets/tls.key
  UNDERSTUDY_LINK_TLS_CA: /run/secrets/tls.crt
  UNDERSTUDY_LINK_SERVE_TOKEN_FILE: /run/secrets/token
  UNDERSTUDY_LINK_FENCE_TOKEN_FILE: /run/secrets/token

x-primary: &primary
  secrets: [token, tls.crt, tls.key]
  environment: *link

x-standby: &standby
  image: understudy:${UNDERSTUDY_VERSION:?set it to the version of the loaded image}
  restart: unless-stopped
  stop_grace_period: 30s
  secrets: [token, tls.crt, tls.key]
  environment:
    <<: *link
    UNDERSTUDY_CLUSTER: 1=standby1:7400,2=standby2:7400,3=standby3:7400
    UNDERSTUDY_PEER_SECRET: ${UNDERSTUDY_PEER_SECRET:?set it to a random secret for the nodes}
    UNDERSTUDY_STANDBY: "true"
    UNDERSTUDY_LINK_SOURCE: node1:7500,node2:7500,node3:7500
    UNDERSTUDY_LINK_TOKEN_FILE: /run/secrets/token

services:
  node1: *primary
  node2: *primary
  node3: *primary
  standby1:
    <<: *standby
    command: [serve, --node-id=1, "--peer=standby1:7400"]
    ports: ["${UNDERSTUDY_BIND:-127.0.0.1}:5675:5672", "127.0.0.1:15675:15672"]
    volumes: ["standby1:/var/lib/understudy"]
  standby2:
    <<: *standby
    command: [serve, --node-id=2, "--peer=standby2:7400"]
    ports: ["${UNDERSTUDY_BIND:-127.0.0.1}:5676:5672", "127.0.0.1:15676:15672"]
    volumes: ["standby2:/var/lib/understudy"]
  standby3:
    <<: *standby
    command: [serve, --node-id=3, "--peer=standby3:7400"]
    ports: ["${UNDERSTUDY_BIND:-127.0.0.1}:5677:5672", "127.0.0.1:15677:15672"]
    volumes: ["standby3:/var/lib/understudy"]

secrets:
  token: {file: link/token}
  tls.crt: {file: link/tls.crt}
  tls.key: {file: link/tls.key}

volumes:
  standby1:
  standby2:
  standby3:
