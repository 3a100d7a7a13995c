{{- /* This file creates nothing. It refuses values that contradict each other or the running release. */}}
{{- if .Values.sites }}
{{- $_ := required "secret: name the Secret with the sites' secret and certificate, because sites is set" .Values.secret }}
{{- $names := list }}
{{- $domains := list }}
{{- range .Values.sites }}
{{- if and (not .domain) (gt (len $.Values.sites) 1) }}
{{- fail (printf "sites: give %s a domain, under which the other site reaches its pods" .name) }}
{{- end }}
{{- if or (has .name $names) (has .domain $domains) }}{{ fail "sites: the sites need different names and domains" }}{{ end }}
{{- if and (eq .name $.Values.siteName) .nodes (ne (int .nodes) (int $.Values.nodes)) }}
{{- fail (printf "nodes: must be %d, as in the entry of %s in sites" (int .nodes) .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- $domains = append $domains .domain }}
{{- end }}
{{- if not (has .Values.siteName $names) }}{{ fail (printf "siteName: must be %s" (join " or " $names)) }}{{ end }}
{{- $pair := .Values.replication | default dict }}
{{- if or $pair.otherSite $pair.standby $pair.witness }}
{{- fail "replication: remove it, because sites pairs the sites; put witness and failover in settings" }}
{{- end }}
{{- if .Values.backup.to }}{{ fail "backup.to: with sites, use settings.backup-to, which continues after a failover" }}{{ end }}
{{- end }}

{{- /* lookup finds nothing under helm template, so these checks need helm install or helm upgrade. */}}
{{- $proxies := .Values.proxies | default dict }}
{{- $nodeSet := dict "name" .Release.Name "first" 1 "count" (add .Values.nodes .Values.moreNodes) "size" .Values.volume.size }}
{{- $proxySet := dict "name" (printf "%s-proxy" .Release.Name) "first" 51 "count" $proxies.count "size" $proxies.volumeSize }}
{{- range $countValue, $set := dict "moreNodes" $nodeSet "proxies.count" $proxySet }}
{{- with $running := lookup "apps/v1" "StatefulSet" $.Release.Namespace $set.name }}
{{- /* A node that has been drained or removed is never ready. */}}
{{- range untilStep (int $set.count) (int $running.spec.replicas) 1 }}
{{- $pod := printf "%s-%d" $set.name (add $set.first .) }}
{{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "%s: the pod %s still serves; first run understudy nodes drain and nodes delete for its node, and wait until the pod is no longer ready" $countValue $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- /* Kubernetes rewrites sizes in other units, and refuses a changed one by itself. */}}
{{- $size := (first $running.spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- if and (regexMatch "^[0-9]+Gi [0-9]+Gi$" (printf "%v %v" $size $set.size)) (ne $size (toString $set.size)) }}
{{- fail (printf "the volumes of %s have %s; to change that, follow \"Enlarge the volumes\" in the chart's README" $set.name $size) }}
{{- end }}
{{- end }}
{{- end }}
