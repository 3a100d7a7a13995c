{{- with $domain := include "understudy.siteDomain" . }}
{{- $name := $.Release.Name }}
{{- $expose := $.Values.expose | default dict }}
{{- if and (ne ($expose.type | default "LoadBalancer") "ClusterIP") (not $expose.sourceRanges) }}
{{- fail "expose.sourceRanges: list the networks of the other site, the applications and the operators, such as {10.0.0.0/8}; {0.0.0.0/0} allows all" }}
{{- end }}
{{- /* Each pod has a Service, and so has the site as a whole, for which the pod's name is empty. */}}
{{- $pods := list "" }}
{{- range until (add $.Values.nodes $.Values.moreNodes | int) }}
{{- $pods = append $pods (printf "%s-%d" $name (add1 .)) }}
{{- end }}
{{- range until (($.Values.proxies | default dict).count | int) }}
{{- $pods = append $pods (printf "%s-proxy-%d" $name (add 51 .)) }}
{{- end }}
{{- range $pod := $pods }}
{{- $host := empty $pod | ternary $domain (printf "%s.%s" $pod $domain) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod | default (printf "%s-site" $name) }}
  labels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}, app.kubernetes.io/component: site}
  {{- /* ExternalDNS reads the first key since 0.22, and the second before. */}}
  annotations: {{ merge (dict "external-dns.kubernetes.io/hostname" $host "external-dns.alpha.kubernetes.io/hostname" $host) ($expose.annotations | default dict) | toJson }}
spec:
  type: {{ $expose.type | default "LoadBalancer" }}
  {{- with $expose.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- with $expose.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- if $pod }}
  publishNotReadyAddresses: true # empty nodes ask each other for their roles before they are ready
  {{- end }}
  selector:
    app.kubernetes.io/name: understudy
    app.kubernetes.io/instance: {{ $name }}
    {{- with $pod }}
    statefulset.kubernetes.io/pod-name: {{ . }}
    {{- end }}
  ports:
    - {name: amqps, port: 5671}
    - {name: admin, port: 15672}
    {{- if $pod }}
    - {name: link, port: 7500}
    {{- end }}
{{- end }}
{{- end }}
