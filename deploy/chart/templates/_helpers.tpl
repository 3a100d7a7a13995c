{{/* The pod settings of the nodes and the backup. They satisfy the restricted Pod Security Standard. */}}
{{- define "understudy.pod" -}}
enableServiceLinks: false # the variables of a release named "understudy" would be read as settings
securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range kindIs "slice" . | ternary . (list .) }}
  - {{ kindIs "map" . | ternary . (dict "name" (toString .)) | toJson }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A value as text. Helm reads numbers as floats, and would print 67108864 as 6.7108864e+07. */}}
{{- define "understudy.text" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/* Not empty if the settings turn the plain AMQP port off. YAML reads an unquoted off as false. */}}
{{- define "understudy.onlyTLS" -}}
{{ if has (.Values.settings | default dict | dig "amqp" "on" | toString | lower) (list "off" "false" "no" "none" "") }}true{{ end }}
{{- end }}

{{/* A YAML map from each listener for MQTT or STOMP that the settings turn on to its port. */}}
{{- define "understudy.protocolPorts" -}}
{{- $usual := dict "mqtt" 1883 "mqtts" 8883 "web-mqtt" 15675 "web-mqtts" 15676 "stomp" 61613 "stomps" 61614 "web-stomp" 15674 "web-stomps" 15673 }}
{{- range $key, $value := .Values.settings }}
{{- $name := lower $key | replace "_" "-" }}
{{- $text := $value | default "" | toString | lower }}
{{- if and (hasKey $usual $name) (not (has $text (list "off" "false" "no" "none" ""))) }}
{{ $name }}: {{ regexFind "[0-9]+$" $text | default (get $usual $name) }}
{{- end }}
{{- end }}
{{- end }}
