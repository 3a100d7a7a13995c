{{- $policy := .Values.networkPolicy | default dict }}
{{- if dig "enabled" true $policy }}
{{- $name := .Release.Name }}
{{- /* A load balancer may hide its client behind a node's address, which is usually a private one. */}}
{{- $private := list "10.0.0.0/8" "172.16.0.0/12" "192.168.0.0/16" "100.64.0.0/10" "fc00::/7" }}
{{- $nearby := list (dict "namespaceSelector" dict) }}
{{- range concat $private (dig "sourceRanges" list (.Values.expose | default dict) | default list) | uniq }}
{{- $nearby = append $nearby (dict "ipBlock" (dict "cidr" .)) }}
{{- end }}
# The metrics port has no authentication, and only nodes need the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}, {port: 7500}, {port: 15672}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
    - ports: [{port: 15692}]
      from: {{ toJson (prepend ($policy.metricsFrom | default list) (dict "podSelector" dict)) }}
    {{- if (.Values.monitoring | default dict).loginSecret }}
    - ports: [{port: 15672}] # for /metrics/vhosts
      from: {{ toJson ($policy.metricsFrom | default (list (dict "podSelector" dict))) }}
    {{- end }}
    - ports: [{port: 5671}, {port: 5672}, {port: 7500}, {port: 15672}{{ range include "understudy.protocolPorts" . | fromYaml }}, {port: {{ int . }}}{{ end }}{{ range $policy.extraPorts }}, {port: {{ int . }}}{{ end }}]
      from: {{ toJson ($policy.clientsFrom | default $nearby) }}
{{- end }}
