{{- $name := .Release.Name }}
{{- $monitoring := .Values.monitoring | default dict }}
{{- if $monitoring.serviceMonitor }}
{{- $broker := printf "%s/%s" .Release.Namespace $name }}
{{- /* replication.standby stays the same after a failover. */}}
{{- $site := .Values.siteName | default (empty (.Values.replication | default dict).standby | ternary "first" "second") }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ $monitoring.labels | default dict | toJson }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  endpoints:
    - port: metrics
      # The alerts select the job by its name, and tell deployments apart by the label broker.
      relabelings:
        - {targetLabel: job, replacement: understudy}
        - {targetLabel: broker, replacement: {{ quote $broker }}}
        - {targetLabel: site, replacement: {{ quote $site }}}
    {{- with $monitoring.loginSecret }}
    - port: vhost-metrics
      path: /metrics/vhosts
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- with $.Values.tls.adminSecret | default $.Values.secret }}
      scheme: https
      tlsConfig:
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
        serverName: {{ $name }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}
      {{- end }}
      relabelings:
        - {targetLabel: job, replacement: vhosts}
        - {targetLabel: broker, replacement: {{ quote $broker }}}
        - {targetLabel: site, replacement: {{ quote $site }}}
    {{- end }}
{{- end }}
{{- if $monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ $monitoring.labels | default dict | toJson }}
spec:
  {{- .Files.Get "files/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
