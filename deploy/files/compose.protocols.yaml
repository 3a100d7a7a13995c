# Turns on MQTT and STOMP, also over WebSocket, in the cluster of compose.yaml.
#   docker compose -f compose.yaml -f compose.protocols.yaml up -d
# Clients log in as admin, at these ports of localhost, which have no TLS:
#   MQTT    1883, 1884 and 1885;     over WebSocket 8081, 8082 and 8083, at the path /ws
#   STOMP   61613, 61623 and 61633;  over WebSocket 8091, 8092 and 8093, at the path /ws
x-protocols: &protocols
  UNDERSTUDY_MQTT: "on"
  UNDERSTUDY_WEB_MQTT: "on"
  UNDERSTUDY_STOMP: "on"
  UNDERSTUDY_WEB_STOMP: "on"

services:
  node1:
    environment: *protocols
    ports:
      - "${UNDERSTUDY_BIND:-127.0.0.1}:1883:1883"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:8081:15675"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:61613:61613"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:8091:15674"
  node2:
    environment: *protocols
    ports:
      - "${UNDERSTUDY_BIND:-127.0.0.1}:1884:1883"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:8082:15675"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:61623:61613"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:8092:15674"
  node3:
    environment: *protocols
    ports:
      - "${UNDERSTUDY_BIND:-127.0.0.1}:1885:1883"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:8083:15675"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:61633:61613"
      - "${UNDERSTUDY_BIND:-127.0.0.1}:8093:15674"
