# A three-node cluster on one host. It tolerates the failure of one node.
#   docker load -i understudy_VERSION_linux_amd64_image.tar
#   echo "UNDERSTUDY_PEER_SECRET=$(openssl rand -hex 32)" >> .env
#   UNDERSTUDY_VERSION=VERSION UNDERSTUDY_PASSWORD=... docker compose up -d
# Clients connect to localhost:5672, 5673 and 5674 as admin. The web UI is at http://localhost:15672.
# UNDERSTUDY_BIND=0.0.0.0 opens the AMQP ports, which have no TLS, to other hosts.
x-node: &node
  image: understudy:${UNDERSTUDY_VERSION:?set it to the version of the loaded image}
  restart: unless-stopped
  stop_grace_period: 30s # longer than --drain-seconds, so that leadership is transferred first
  environment:
    UNDERSTUDY_CLUSTER: 1=node1:7400,2=node2:7400,3=node3:7400
    UNDERSTUDY_PEER_SECRET: ${UNDERSTUDY_PEER_SECRET:?set it to a random secret for the nodes}
    UNDERSTUDY_DEFAULT_USER: admin
    UNDERSTUDY_DEFAULT_PASS: ${UNDERSTUDY_PASSWORD:?set it to the initial password of the user admin}

services:
  node1:
    <<: *node
    command: [serve, --node-id=1, "--peer=node1:7400"]
    ports: ["${UNDERSTUDY_BIND:-127.0.0.1}:5672:5672", "127.0.0.1:15672:15672"]
    volumes: ["node1:/var/lib/understudy"]
  node2:
    <<: *node
    command: [serve, --node-id=2, "--peer=node2:7400"]
    ports: ["${UNDERSTUDY_BIND:-127.0.0.1}:5673:5672", "127.0.0.1:15673:15672"]
    volumes: ["node2:/var/lib/understudy"]
  node3:
    <<: *node
    command: [serve, --node-id=3, "--peer=node3:7400"]
    ports: ["${UNDERSTUDY_BIND:-127.0.0.1}:5674:5672", "127.0.0.1:15674:15672"]
    volumes: ["node3:/var/lib/understudy"]

volumes:
  node1:
  node2:
  node3:
