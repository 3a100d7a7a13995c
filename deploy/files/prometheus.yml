# Prometheus's configuration for the nodes of compose.yaml, on the same host. For other nodes, change the targets.
# Put the release's alerts beside this file as alerts.yaml, and add the user that reads the vhosts' metrics:
#   (umask 077 && openssl rand -hex 32 > understudy-password)
#   UNDERSTUDY_USER=admin:PASSWORD ./understudy users add prometheus - monitoring < understudy-password
#   prometheus --config.file prometheus.yml
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: understudy
    # Name a site for its place, because its role changes in a failover. With compose.standby.yaml, uncomment the second.
    static_configs: &nodes
      - {labels: {site: east}, targets: ["127.0.0.1:15672", "127.0.0.1:15673", "127.0.0.1:15674"]}
      # - {labels: {site: west}, targets: ["127.0.0.1:15675", "127.0.0.1:15676", "127.0.0.1:15677"]}
  - job_name: vhosts
    metrics_path: /metrics/vhosts
    basic_auth: {username: prometheus, password_file: understudy-password}
    static_configs: *nodes
