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
