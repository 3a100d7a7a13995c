# The release's image, in a registry that the Kubernetes hosts can reach.
image: ""
imagePullSecrets: [] # such as [{name: registry}] or [registry]

# An existing Secret with the files that `understudy deployment write` creates: password, sites-secret,
# peer-secret, ca.crt, tls.crt and tls.key. It turns on TLS for clients and the admin port, protects the
# peer port, and closes the plain AMQP port. Settings can name any of its keys as /etc/understudy/secret/KEY.
secret: ""

# All sites, the same list at each. It requires secret, and the same release name at each site.
# Append any further standby that commands have added, so that empty pods found no second primary beside it.
# Pod N of a site is reached from other clusters as RELEASE-N.DOMAIN, and any ready pod as DOMAIN. Example:
#   sites: [{name: east, domain: east.example.com}, {name: west, domain: west.example.com}]
# If the sites differ in the value nodes, give each entry its own nodes. A single site needs no domain.
sites: []
siteName: "" # the site of this release

# The Services behind the names of this site's domain. Each has its name in an annotation for ExternalDNS.
expose:
  type: LoadBalancer # ClusterIP, if the clusters share a network or a service mesh
  annotations: {} # such as the one with which your cloud keeps a load balancer private
  sourceRanges: [] # the networks that may connect, such as [10.0.0.0/8]; a LoadBalancer requires them
  loadBalancerClass: ""

# Without secret: an existing Secret with the initial password of the user admin under the key `password`.
passwordSecret: ""

# The number of initial members: 1, 3 or 5. Do not change it after the first install.
nodes: 3

# Additional nodes. They join by themselves, and take their share of the replicas.
moreNodes: 0

# Whether no two nodes may run on one host. Unset, it is true with secret and false without. With false the
# scheduler only prefers separate hosts, and the nodes report the problem shared-host if it has not found any.
separateHosts: null

# Spreads the nodes over the hosts' zones, and gives each node its zone, so that a group's replicas are
# in different ones.
zones:
  enabled: false
  # The pod label with the zone. Kubernetes 1.35 and later copy topology.kubernetes.io/zone from the
  # host. Before that, name the label that your admission controller sets.
  podLabel: ""

# Nodes that serve clients and hold no messages, behind the Service RELEASE-proxy. Their IDs start at 51.
proxies:
  count: 0
  volumeSize: 5Gi # for users, vhosts and placement
  resources: {} # empty uses the nodes' resources

# How long a deleted pod keeps running while stopping it would lose the quorum. 0 never waits.
stopWaitSeconds: 604800

# Existing Secrets with the keys tls.crt and tls.key, as cert-manager creates them. Renewed
# certificates are reloaded without a restart.
tls:
  clientSecret: "" # for clients, on port 5671; it closes port 5672 unless settings.amqp is set
  nodeSecret: "" # between nodes and for the backup; also needs ca.crt, of a CA that signs nothing else
  adminSecret: "" # for the admin port; also needs ca.crt, and the name RELEASE.NAMESPACE.svc.CLUSTERDOMAIN

# An existing Secret with the key "secret", which protects the peer port without certificates.
# It is required without secret and tls.nodeSecret.
peerSecret: ""

# Opens the peer port to the nodes only, and the metrics port to the release's namespace.
networkPolicy:
  enabled: true
  metricsFrom: [] # more peers, such as [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  clientsFrom: [] # the peers that may use the client, admin and link ports; empty means all pods, private networks and expose.sourceRanges
  extraPorts: [] # more ports for those peers, if the settings move a listener

# The metrics port exposes all queue names without a password. The Service RELEASE-nodes always has it.
metricsOnClientService: false

# Objects for the Prometheus operator. Also allow its namespace in networkPolicy.metricsFrom.
monitoring:
  serviceMonitor: false
  loginSecret: "" # for the vhosts' metrics: an existing Secret with the username and password of a user tagged monitoring
  rules: false # the alerts; one release for each Prometheus is enough
  labels: {} # those by which your Prometheus selects these objects

# Without sites: replication to a second release at another site.
# It requires tls.nodeSecret, with one CA for both.
replication:
  otherSite: [] # the link addresses of all its nodes, such as [mq-1.mq-nodes.apps.svc.west.example:7500]
  tokenSecret: "" # a Secret with a long random string under the key `token`, the same at both sites
  standby: false # true at the site that starts as the standby; do not change it after a failover
  witness: "" # for automatic failover, such as etcd://HOST:2379/mq
  witnessSecret: "" # a Secret with the witness's credentials under the key `token`

# Encryption at rest. A changed Secret rotates the key without a restart.
encryption:
  secret: "" # an existing Secret with the output of `understudy encryption generate-key` under the key `keys`

# Without sites: a continuous backup by a pod of its own. It requires tls.nodeSecret.
backup:
  to: "" # s3://BUCKET/PATH, or /backup with a claim; empty disables the backup
  tokenSecret: "" # a Secret with a long random string under the key `token`
  envSecret: "" # a Secret with AWS_ACCESS_KEY_ID and the other AWS variables
  claim: "" # a PersistentVolumeClaim, mounted at /backup
  keep: 4
  encryptTo: [] # age public keys, such as [age1...]; empty leaves the backup unencrypted

# More existing Secrets for the nodes, each mounted at /etc/understudy/NAME. For example, with
# {ldap: my-secret} the settings can name /etc/understudy/ldap/password and /etc/understudy/ldap/ca.crt.
extraSecrets: {}

# Node settings, written as in the settings file. For example:
#   settings: {memory-high: 50%, max-message-bytes: 64MiB, log-format: json}
# With tls.clientSecret, these settings admit only TLS clients with a certificate from the Secret's ca.crt:
#   settings: {tls-ca: /etc/understudy/client/ca.crt, tls-require-client-cert: true}
# These settings turn on MQTT, STOMP and WebSocket, and add their ports to the Services and the NetworkPolicy:
#   settings: {mqtt: "on", web-stomp: "on", web-amqp: "on"}
# The ports of extra-listeners need networkPolicy.extraPorts and a Service of your own.
settings: {}

volume:
  size: 10Gi # to raise it later, follow "Enlarge the volumes" in README.md
  storageClass: "" # empty uses the default storage class

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# Settings of all pods, as Kubernetes defines them.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
nodeAffinity: {}
tolerations: []
priorityClassName: ""
serviceAccountName: "" # an existing one, such as for a cloud role; the pods do not use the Kubernetes API
# If not empty, this replaces the default, which runs as user 10001. Where the platform assigns the user:
#   podSecurityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
podSecurityContext: {}
extraEnv: [] # more variables for the nodes, such as [{name: HTTPS_PROXY, value: "http://proxy:3128"}]

clusterDomain: cluster.local
