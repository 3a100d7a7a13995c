# Adds a sidecar to compose.yaml, which hides failovers from the applications of this Compose project.
#   docker compose -f compose.yaml -f compose.sidecar.yaml up -d
# Give each application the host name "sidecar" in its AMQP URL, and:
#   depends_on: {sidecar: {condition: service_healthy}}
# The sidecar warns that it does not listen on loopback, but it publishes no port. It shares no network
# namespace with an application, because Docker would cut one container off when the other restarts.
services:
  sidecar:
    image: understudy:${UNDERSTUDY_VERSION:?set it to the version of the loaded image}
    restart: unless-stopped
    read_only: true
    stop_grace_period: 30s # longer than --stop-timeout
    command: [sidecar, "--listen=:5672", "--to=node1:5672,node2:5672,node3:5672", "--metrics=127.0.0.1:15693"]
    environment:
      UNDERSTUDY_ADMIN_URL: http://127.0.0.1:15693 # for the image's health check
