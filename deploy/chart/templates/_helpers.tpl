{{/* The pod settings of the nodes and the backup. They satisfy the restricted Pod Security Standard. */}}
{{- define "understudy.pod" -}}
enableServiceLinks: false # the variables of a release named "understudy" would be read as settings
{{- with .Values.podSecurityContext }}
securityContext: {{ toJson . }}
{{- else }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range kindIs "slice" . | ternary . (list .) }}
  - {{ kindIs "map" . | ternary . (dict "name" (toString .)) | toJson }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The metadata of a pod. The argument is a list of the chart's context and the pod's own labels, which win. */}}
{{- define "understudy.podMetadata" -}}
{{- $values := (first .).Values -}}
labels: {{ merge (printf "{%s}" (last .) | fromYaml) ($values.podLabels | default dict) | toJson }}
{{- with $values.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The domain under which this site is reached from other clusters, or nothing. */}}
{{- define "understudy.siteDomain" -}}
{{ range .Values.sites }}{{ if eq .name $.Values.siteName }}{{ .domain | default "" }}{{ end }}{{ end }}
{{- end }}

{{/* The setting sites. A site lists its own nodes by their internal names, which need no load balancer. */}}
{{- define "understudy.sites" -}}
{{- $internal := printf "%s-nodes.%s.svc.%s" .Release.Name .Release.Namespace .Values.clusterDomain }}
{{- $nodes := list }}
{{- range $site := .Values.sites }}
{{- $own := eq $site.name $.Values.siteName }}
{{- range until (int ($site.nodes | default $.Values.nodes)) }}
{{- $nodes = append $nodes (printf "%s=%s-%d.%s:7500" $site.name $.Release.Name (add1 .) ($own | ternary $internal $site.domain)) }}
{{- end }}
{{- end }}
{{- join "," $nodes }}
{{- end }}

{{/* A value as text. Helm reads numbers as floats, and would print 67108864 as 6.7108864e+07. */}}
{{- define "understudy.text" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/* Not empty if the plain AMQP port is off, which is the default with a certificate for clients. YAML reads an unquoted off as false. */}}
{{- define "understudy.onlyTLS" -}}
{{- $amqp := .Values.settings | default dict | dig "amqp" (or .Values.secret .Values.tls.clientSecret | empty | ternary "on" "off") -}}
{{ if has ($amqp | toString | lower) (list "off" "false" "no" "none" "") }}true{{ end }}
{{- end }}

{{/* Not empty if the settings let the peer port trust every caller. */}}
{{- define "understudy.trustsPeers" -}}
{{ if has (.Values.settings | default dict | dig "peer-secret-optional" false | toString | lower) (list "true" "on" "yes" "1") }}true{{ end }}
{{- end }}

{{/* Not empty if nodes join at the peer port, because the admin port would get the password without TLS. */}}
{{- define "understudy.joinsAtPeerPort" -}}
{{- $protected := or .Values.tls.nodeSecret (and .Values.peerSecret (not (include "understudy.trustsPeers" .))) -}}
{{ if and $protected (not .Values.secret) (not .Values.tls.adminSecret) }}true{{ end }}
{{- end }}

{{/* A YAML map from each listener for MQTT, STOMP or WebSocket that the settings turn on to its port. */}}
{{- define "understudy.protocolPorts" -}}
{{- $usual := dict "mqtt" 1883 "mqtts" 8883 "web-mqtt" 15675 "web-mqtts" 15676 "stomp" 61613 "stomps" 61614 "web-stomp" 15674 "web-stomps" 15673 }}
{{- $usual = merge $usual (dict "web-amqp" 15678 "web-amqps" 15677) }}
{{- range $key, $value := .Values.settings }}
{{- $name := lower $key | replace "_" "-" }}
{{- $text := $value | default "" | toString | lower }}
{{- if and (hasKey $usual $name) (not (has $text (list "off" "false" "no" "none" ""))) }}
{{ $name }}: {{ regexFind "[0-9]+$" $text | default (get $usual $name) }}
{{- end }}
{{- end }}
{{- end }}
