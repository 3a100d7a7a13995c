# Automatic failover for the pair in compose.standby.yaml, with etcd as the witness. On one host this
# is for trying it out: in production the witness is at a third location.
#   docker compose -f compose.yaml -f compose.standby.yaml -f compose.witness.yaml up -d
#   UNDERSTUDY_USER=admin:PASSWORD understudy failover enable
# Then kill node1, node2 and node3. The standby takes over, and they rejoin when you start them again.
x-witnessed: &witnessed
  environment:
    UNDERSTUDY_WITNESS: etcd+http://witness:2379/mq

services:
  witness:
    image: quay.io/coreos/etcd:v3.5.21
    restart: unless-stopped
    command: [etcd, --data-dir=/var/lib/etcd, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://witness:2379"]
    volumes: ["witness:/var/lib/etcd"]
  node1: *witnessed
  node2: *witnessed
  node3: *witnessed
  standby1: *witnessed
  standby2: *witnessed
  standby3: *witnessed

volumes:
  witness:
