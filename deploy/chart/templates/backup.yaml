{{- if .Values.backup.to }}
{{- $name := .Release.Name }}
{{- $domain := printf "%s-nodes.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
spec:
  replicas: 1
  strategy: {type: Recreate} # the new pod resumes where the old one stopped
  selector:
    matchLabels: {app.kubernetes.io/name: understudy-backup, app.kubernetes.io/instance: {{ $name }}}
  template:
    metadata:
      {{- $labels := printf "app.kubernetes.io/name: understudy-backup, app.kubernetes.io/instance: %s" $name }}
      {{- include "understudy.podMetadata" (list . $labels) | nindent 6 }}
    spec:
      {{- include "understudy.pod" . | nindent 6 }}
      {{- with .Values.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: backup
          image: {{ quote .Values.image }}
          args:
            - backup
            - run
            - --follow
            - --keep={{ include "understudy.text" .Values.backup.keep }}
            - {{ printf "--to=%s" .Values.backup.to | quote }}
            - --source={{ range $i := until (int .Values.nodes) }}{{ if $i }},{{ end }}{{ $name }}-{{ add1 $i }}.{{ $domain }}:7500{{ end }}
              {{- range (.Values.replication | default dict).otherSite }},{{ . }}{{ end }}
            {{- with .Values.backup.encryptTo }}
            - {{ printf "--encrypt-to=%s" (join "," .) | quote }}
            {{- end }}
            - --link-token-file=/etc/understudy/token/token
            - --link-tls-ca=/etc/understudy/node/ca.crt
            {{- $certified := (.Values.replication | default dict).otherSite }}
            {{- if $certified }}{{/* The link port of a pair requires a client certificate. */}}
            - --link-tls-cert=/etc/understudy/node/tls.crt
            - --link-tls-key=/etc/understudy/node/tls.key
            {{- end }}
          {{- with .Values.backup.envSecret }}
          envFrom: [{secretRef: {name: {{ quote . }}}}]
          {{- end }}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: token, mountPath: /etc/understudy/token, readOnly: true}
            - {name: node, mountPath: /etc/understudy/node, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.backup.claim }}
            - {name: backup, mountPath: /backup}
            {{- end }}
      volumes:
        - name: token
          secret:
            secretName: {{ required "backup.tokenSecret: name a Secret with the backup's link token under the key token" .Values.backup.tokenSecret | quote }}
            defaultMode: 288 # 0440
        - name: node
          secret:
            secretName: {{ required "tls.nodeSecret: name a Secret with the nodes' certificate, because the backup connects over TLS" .Values.tls.nodeSecret | quote }}
            {{- if not $certified }}
            items: [{key: ca.crt, path: ca.crt}]
            {{- end }}
        - {name: tmp, emptyDir: {}}
        {{- with .Values.backup.claim }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
{{- end }}
