{{- $name := .Release.Name }}
{{- $domain := printf "%s-nodes.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- $password := required "passwordSecret: name a Secret whose key password is the first password of admin" .Values.passwordSecret }}
{{- $secrets := dict "password" $password "client" .Values.tls.clientSecret "node" .Values.tls.nodeSecret "admin" .Values.tls.adminSecret "token" .Values.backup.tokenSecret }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ add .Values.nodes .Values.moreNodes }}
  # All start at once: after an outage the first waits for others. Their numbers are node ids, which begin with 1.
  podManagementPolicy: Parallel
  ordinals: {start: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
    spec:
      # Leaders move away and clients are told within --drain-seconds, which is less.
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false # those of a release "understudy" would look like settings
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
      containers:
        - name: understudy
          image: {{ required "image: say where the release's image is" .Values.image | quote }}
          args:
            - serve
            - --peer=$(POD).{{ $domain }}:7400
            - --metrics=:15692
            - --default-user=admin
            - --default-pass-file=/etc/understudy/password/password
            - --join=http{{ if .Values.tls.adminSecret }}s{{ end }}://{{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:15672
            {{- if .Values.tls.adminSecret }}
            - --admin-tls-cert=/etc/understudy/admin/tls.crt
            - --admin-tls-key=/etc/understudy/admin/tls.key
            - --admin-ca=/etc/understudy/admin/ca.crt
            {{- end }}
            {{- if .Values.tls.clientSecret }}
            - --amqps=:5671
            - --tls-cert=/etc/understudy/client/tls.crt
            - --tls-key=/etc/understudy/client/tls.key
            {{- end }}
            {{- if .Values.tls.nodeSecret }}
            - --peer-tls-cert=/etc/understudy/node/tls.crt
            - --peer-tls-key=/etc/understudy/node/tls.key
            - --peer-tls-ca=/etc/understudy/node/ca.crt
            {{- end }}
            {{- if .Values.backup.to }}
            - --link=$(POD).{{ $domain }}:7500
            - --link-tls-cert=/etc/understudy/node/tls.crt
            - --link-tls-key=/etc/understudy/node/tls.key
            - --link-serve-token-file=/etc/understudy/token/token
            {{- end }}
            {{- range $flag, $value := .Values.settings }}
            - {{ printf "--%s=%v" $flag (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: UNDERSTUDY_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: UNDERSTUDY_CLUSTER
              value: "{{ range $i := until (int .Values.nodes) }}{{ if $i }},{{ end }}{{ add1 $i }}={{ $name }}-{{ add1 $i }}.{{ $domain }}:7400{{ end }}"
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: admin, containerPort: 15672}
            - {name: metrics, containerPort: 15692}
            - {name: peer, containerPort: 7400}
          livenessProbe:
            httpGet: {path: /health/live, port: metrics}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/understudy}
            {{- range $volume, $secret := $secrets }}{{ if $secret }}
            - {name: {{ $volume }}, mountPath: /etc/understudy/{{ $volume }}, readOnly: true}
            {{- end }}{{ end }}
      volumes:
        {{- range $volume, $secret := $secrets }}{{ if $secret }}
        - {name: {{ $volume }}, secret: {secretName: {{ quote $secret }}, defaultMode: 288}} # 0440
        {{- end }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volume.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ quote .Values.volume.size }}}}
---
# A drain of machines takes one node at a time, too.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
---
# The nodes' own names. They resolve before a node is ready, for it needs the others to become so.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  ports:
    - {name: peer, port: 7400}
    - {name: metrics, port: 15692}
---
# What clients connect to.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  ports:
    - {name: amqp, port: 5672}
    {{- if .Values.tls.clientSecret }}
    - {name: amqps, port: 5671}
    {{- end }}
    - {name: admin, port: 15672}
    {{- if .Values.metricsOnClientService }}
    - {name: metrics, port: 15692}
    {{- end }}
