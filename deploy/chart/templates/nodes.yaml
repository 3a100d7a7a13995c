{{- $name := .Release.Name }}
{{- $domain := printf "%s-nodes.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- /* The volume with a file is that of its own Secret, if there is one, and otherwise that of secret. */}}
{{- $common := empty .Values.secret | ternary "" "secret" }}
{{- $password := empty .Values.passwordSecret | ternary $common "password" }}
{{- $client := empty .Values.tls.clientSecret | ternary $common "client" }}
{{- $admin := empty .Values.tls.adminSecret | ternary $common "admin" }}
{{- $_ := required "passwordSecret: name a Secret with the initial password of admin under the key password, or set secret" $password }}
{{- $pair := .Values.replication | default dict }}
{{- if or $pair.otherSite $pair.standby $pair.witness }}
{{- $_ := required "replication.otherSite: list the link addresses of the other site's nodes" (join "," $pair.otherSite) }}
{{- $_ := required "replication.tokenSecret: name a Secret with the sites' common token under the key token" $pair.tokenSecret }}
{{- $_ := required "tls.nodeSecret: name a Secret with the nodes' certificate, because the sites connect over TLS" .Values.tls.nodeSecret }}
{{- end }}
{{- $ownSecret := .Values.settings | default dict | dig "peer-secret-file" "" }}
{{- if not (or .Values.secret .Values.peerSecret .Values.tls.nodeSecret $ownSecret (include "understudy.trustsPeers" .)) }}
{{- fail "peerSecret: name a Secret with a long random string under the key secret; if the running nodes have none, set settings.peer-secret-optional=true" }}
{{- end }}
{{- if include "understudy.onlyTLS" . }}
{{- $_ := required "tls.clientSecret: name a Secret with the certificate for clients, because settings.amqp is off" $client }}
{{- end }}
{{- $keys := (.Values.encryption | default dict).secret }}
{{- $secrets := dict "encryption" $keys "password" .Values.passwordSecret "client" .Values.tls.clientSecret "node" .Values.tls.nodeSecret "admin" .Values.tls.adminSecret "token" .Values.backup.tokenSecret "pair" $pair.tokenSecret "witness" $pair.witnessSecret }}
{{- with .Values.secret }}{{ $_ := set $secrets "secret" . }}{{ end }}
{{- range $volume, $secret := .Values.extraSecrets }}
{{- if or (hasKey $secrets $volume) (eq $volume "data") (not (regexMatch "^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$" $volume)) }}
{{- fail (printf "extraSecrets: %s is used by the chart or is no volume name; choose another, such as ldap" $volume) }}
{{- end }}
{{- $_ := set $secrets $volume $secret }}
{{- end }}
{{- $replicas := add .Values.nodes .Values.moreNodes }}
{{- /* Fewer than three nodes never have one to spare. --reuse-values may lack the value. */}}
{{- $wait := ge $replicas 3 | ternary (dig "stopWaitSeconds" 604800 .Values.AsMap) 0 | include "understudy.text" }}
{{- if not (regexMatch "^[0-9]+$" $wait) }}{{ fail "stopWaitSeconds: must be a whole number of seconds, such as 3600" }}{{ end }}
{{- $zones := .Values.zones | default dict }}
{{- if and $zones.enabled (not $zones.podLabel) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail "zones.podLabel: Kubernetes before 1.35 does not label a pod with its zone; name the label that your admission controller sets" }}
{{- end }}
{{- /* An installation without secret may have fewer hosts than nodes, or volumes that are bound to one host. */}}
{{- $separate := kindIs "bool" .Values.separateHosts | ternary .Values.separateHosts (not (empty .Values.secret)) }}
{{- $proxies := .Values.proxies | default dict }}
{{- $proxyCount := $proxies.count | default 0 | include "understudy.text" }}
{{- /* A node that replaces a removed one adds 100 to its ID, so all ordinals stay below 100. */}}
{{- if not (regexMatch "^[1-4]?[0-9]$" $proxyCount) }}{{ fail "proxies.count: must be a whole number from 0 to 49" }}{{ end }}
{{- $hasProxies := ne $proxyCount "0" }}
{{- if and $hasProxies (gt $replicas 50) }}{{ fail "moreNodes: with proxies, whose IDs start at 51, there can be at most 50 nodes" }}{{ end }}
{{- /* The proxies' pods also have the nodes' labels, so they share the DNS domain, certificate and network policy. */}}
{{- range $proxy := $hasProxies | ternary (list false true) (list false) }}
{{- with $ }}
{{- $wait := $proxy | ternary "0" $wait }}
{{- $labels := printf "app.kubernetes.io/name: understudy, app.kubernetes.io/instance: %s%s" $name ($proxy | ternary ", app.kubernetes.io/component: proxy" "") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}{{ if $proxy }}-proxy{{ end }}
  labels: { {{- $labels -}} }
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $proxy | ternary $proxyCount $replicas }}
  # Pods start in parallel, because no node is ready without a quorum. Ordinals are the node IDs.
  podManagementPolicy: Parallel
  ordinals: {start: {{ $proxy | ternary 51 1 }}}
  selector:
    matchLabels: { {{- $labels -}} }
  template:
    metadata:
      {{- include "understudy.podMetadata" (list . $labels) | nindent 6 }}
    spec:
      # The wait of the preStop hook, and a minute for the drain (--drain-seconds).
      terminationGracePeriodSeconds: {{ add $wait 60 }}
      {{- include "understudy.pod" . | nindent 6 }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          {{- if and $separate (not $proxy) }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
                matchExpressions: [{key: app.kubernetes.io/component, operator: DoesNotExist}]
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
      {{- if $zones.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ $proxy | ternary "ScheduleAnyway" "DoNotSchedule" }}
          labelSelector:
            matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
            matchExpressions: [{key: app.kubernetes.io/component, operator: {{ $proxy | ternary "In" "NotIn" }}, values: [proxy]}]
      {{- end }}
      containers:
        - name: understudy
          image: {{ required "image: name the release's image, such as REGISTRY/understudy:VERSION" .Values.image | quote }}
          args:
            - serve
            - --peer=$(POD).{{ $domain }}:7400
            - --metrics=:15692
            {{- if $proxy }}
            - --role=proxy
            {{- end }}
            - --default-user=admin
            - --default-pass-file=/etc/understudy/{{ $password }}/password
            {{- if .Values.sites }}
            - --site-name={{ .Values.siteName }}
            - --sites={{ include "understudy.sites" . }}
            - --sites-secret-file=/etc/understudy/secret/sites-secret
            - --link=:7500
            {{- with include "understudy.siteDomain" . }}
            - --link-advertise=$(POD).{{ . }}:7500
            - --amqp-advertise=$(POD).{{ . }}:5671
            {{- else }}
            - --link-advertise=$(POD).{{ $domain }}:7500
            {{- end }}
            {{- else }}
            {{- if include "understudy.joinsAtPeerPort" . }}
            - --join=peer://{{ $name }}-join.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:7400
            {{- else }}
            - --join=http{{ if $admin }}s{{ end }}://{{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:15672
            {{- end }}
            {{- with .Values.siteName }}
            - --site-name={{ . }}
            {{- end }}
            {{- end }}
            {{- if $admin }}
            - --admin-tls-cert=/etc/understudy/{{ $admin }}/tls.crt
            - --admin-tls-key=/etc/understudy/{{ $admin }}/tls.key
            - --admin-ca=/etc/understudy/{{ $admin }}/ca.crt
            {{- end }}
            {{- if $client }}
            - --amqps=:5671
            - --tls-cert=/etc/understudy/{{ $client }}/tls.crt
            - --tls-key=/etc/understudy/{{ $client }}/tls.key
            {{- end }}
            {{- if include "understudy.onlyTLS" . }}
            - --amqp=off
            {{- end }}
            {{- if and .Values.secret (not .Values.tls.nodeSecret) (not .Values.peerSecret) }}
            - --peer-secret-file=/etc/understudy/secret/peer-secret
            {{- end }}
            {{- if .Values.tls.nodeSecret }}
            - --peer-tls-cert=/etc/understudy/node/tls.crt
            - --peer-tls-key=/etc/understudy/node/tls.key
            - --peer-tls-ca=/etc/understudy/node/ca.crt
            {{- end }}
            {{- if or .Values.backup.to $pair.otherSite }}
            - --link=$(POD).{{ $domain }}:7500
            - --link-tls-cert=/etc/understudy/node/tls.crt
            - --link-tls-key=/etc/understudy/node/tls.key
            {{- end }}
            {{- if or .Values.backup.to (and .Values.backup.tokenSecret $pair.otherSite) }}
            - --link-serve-token-file=/etc/understudy/token/token
            {{- end }}
            {{- if $pair.otherSite }}
            - --link-tls-ca=/etc/understudy/node/ca.crt
            - --link-fence-token-file=/etc/understudy/pair/token
            - --link-token-file=/etc/understudy/pair/token
            - {{ printf "--link-source=%s" (join "," $pair.otherSite) | quote }}
            {{- end }}
            {{- if $keys }}
            - --encryption-key-file=/etc/understudy/encryption/keys
            {{- end }}
            {{- if $pair.standby }}
            - --link-seed=1
            {{- end }}
            {{- with $pair.witness }}
            - {{ printf "--witness=%s" . | quote }}
            {{- end }}
            {{- if $pair.witnessSecret }}
            - --witness-token-file=/etc/understudy/witness/token
            {{- end }}
            {{- range $flag, $value := .Values.settings }}
            {{- if not (kindIs "invalid" $value) }}
            - {{ printf "--%s=%s" $flag (include "understudy.text" $value) | quote }}
            {{- end }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: UNDERSTUDY_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: UNDERSTUDY_HOST_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- /* This saves CPU by keeping a thread of the Go runtime awake. */}}
            {{- if not (contains `"name":"GODEBUG"` (toJson .Values.extraEnv)) }}
            - name: GODEBUG
              value: schedtrace=2147483647
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
            {{- with .Values.peerSecret }}
            - name: UNDERSTUDY_PEER_SECRET
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: secret}}
            {{- end }}
            {{- if $zones.enabled }}
            - name: UNDERSTUDY_ZONE
              valueFrom: {fieldRef: {fieldPath: {{ $zones.podLabel | default "topology.kubernetes.io/zone" | printf "metadata.labels['%s']" | quote }}}}
            {{- end }}
            {{- /* A standby starts with one node, which loads the initial snapshot. The others join it. */}}
            - name: UNDERSTUDY_CLUSTER
              value: "{{ range $i := until (empty $pair.standby | ternary (int .Values.nodes) 1) }}{{ if $i }},{{ end }}{{ add1 $i }}={{ $name }}-{{ add1 $i }}.{{ $domain }}:7400{{ end }}"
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
            terminationGracePeriodSeconds: 60 # a hung node is killed without the long wait
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- if ne $wait "0" }}
          # A parallel StatefulSet deletes a pod for an update even while another pod is down, and a
          # disruption budget does not apply to updates. The hook keeps the node running until it is safe to stop.
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/understudy, pre-stop, "--admin-url=http://127.0.0.1:15692", "--timeout={{ $wait }}s", "--service={{ $domain }}"]
          {{- end }}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources: {{ and $proxy $proxies.resources | default .Values.resources | toJson }}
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
        resources: {requests: {storage: {{ $proxy | ternary ($proxies.volumeSize | default "5Gi") .Values.volume.size | include "understudy.text" | quote }}}}
---
{{- end }}
{{- end }}
# Draining hosts evicts one node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
---
# The nodes' DNS names. They resolve before a node is ready, because nodes need each other for a quorum.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  ports:
    - {name: peer, port: 7400}
    - {name: metrics, port: 15692}
    {{- if (.Values.monitoring | default dict).loginSecret }}
    - {name: vhost-metrics, port: 15672} # not admin, or the ServiceMonitor would also select the site's Services
    {{- end }}
{{- if include "understudy.joinsAtPeerPort" . }}
---
# The ready nodes, for a node that joins.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-join
spec:
  selector: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  ports:
    - {name: peer, port: 7400}
{{- end }}
---
# The Service for clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}}
  ports:
    {{- if not (include "understudy.onlyTLS" .) }}
    - {name: amqp, port: 5672}
    {{- end }}
    {{- if $client }}
    - {name: amqps, port: 5671}
    {{- end }}
    {{- range $listener, $port := include "understudy.protocolPorts" . | fromYaml }}
    - {name: {{ $listener }}, port: {{ int $port }}}
    {{- end }}
    - {name: admin, port: 15672}
    {{- if .Values.metricsOnClientService }}
    - {name: metrics, port: 15692}
    {{- end }}
{{- if $hasProxies }}
---
# The Service for clients that are to use only the proxies.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-proxy
spec:
  selector: {app.kubernetes.io/name: understudy, app.kubernetes.io/instance: {{ $name }}, app.kubernetes.io/component: proxy}
  ports:
    {{- if not (include "understudy.onlyTLS" .) }}
    - {name: amqp, port: 5672}
    {{- end }}
    {{- if $client }}
    - {name: amqps, port: 5671}
    {{- end }}
    {{- range $listener, $port := include "understudy.protocolPorts" . | fromYaml }}
    - {name: {{ $listener }}, port: {{ int $port }}}
    {{- end }}
{{- end }}
