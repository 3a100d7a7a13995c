# The image of the release, in a registry that the cluster's machines reach.
image: ""
imagePullSecrets: [] # as in a pod: [{name: registry}]

# A Secret that exists, whose key `password` is the first password of the user admin.
passwordSecret: ""

# The nodes that found the cluster: 1, 3 or 5. It stays as the first install says.
nodes: 3

# Further nodes. They join as admin, with the password in passwordSecret, and vote once they have caught up.
moreNodes: 0

# Secrets that exist, with the keys tls.crt and tls.key, as cert-manager makes them. A renewal restarts nothing.
tls:
  clientSecret: "" # for clients, on port 5671
  nodeSecret: "" # between nodes, and for the backup; it has ca.crt too, of an authority that signs nothing else
  adminSecret: "" # for the admin port, and for nodes that join; it has ca.crt too, and names RELEASE.NAMESPACE.svc.CLUSTERDOMAIN

# The peer port is open to the nodes alone, and the metrics port to the release's namespace.
networkPolicy:
  enabled: true
  metricsFrom: [] # further peers, such as [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  clientsFrom: [] # the peers that may use the AMQP, admin and link ports; empty for everybody
  extraPorts: [] # further ports for those peers, if settings move a listener

# The metrics port shows all queues' names without a password. The Service RELEASE-nodes always has it.
metricsOnClientService: false

# A backup that follows the cluster. It needs tls.nodeSecret.
backup:
  to: "" # s3://BUCKET/PATH, or /backup with a claim; empty for no backup
  tokenSecret: "" # a Secret whose key `token` is a long random text
  envSecret: "" # a Secret with AWS_ACCESS_KEY_ID and the like
  claim: "" # a PersistentVolumeClaim, mounted at /backup
  keep: 4

# Settings of the nodes, by their flags' names, as in
#   settings: {"memory-high": "0.5", "log-format": json}
settings: {}

volume:
  size: 10Gi
  storageClass: "" # the cluster's own

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

clusterDomain: cluster.local
