{{- $name := .Release.Name }}
{{- $monitoring := .Values.monitoring | default dict }}
{{- if $monitoring.serviceMonitor }}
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
        - {targetLabel: broker, replacement: {{ printf "%s/%s" .Release.Namespace $name | quote }}}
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
