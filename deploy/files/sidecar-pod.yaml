# An application behind Understudy's sidecar, for Kubernetes 1.29 or later. Replace the images, and the sites' domains.
# Kubernetes starts such an init container before the application, and stops it afterwards.
# The ConfigMap understudy-ca has the deployment's CA: kubectl create configmap understudy-ca --from-file=ca.crt
# For one site without TLS, use --to=understudy:5672, and remove --tls-ca and the volume.
apiVersion: v1
kind: Pod
metadata:
  name: worker
spec:
  terminationGracePeriodSeconds: 60 # for the application, and then for the sidecar's --stop-timeout
  securityContext:
    runAsNonRoot: true
    seccompProfile: {type: RuntimeDefault}
  initContainers:
    - name: understudy-sidecar
      image: REGISTRY/understudy:VERSION
      restartPolicy: Always
      args:
        - sidecar
        - --listen=127.0.0.1:5672
        - --to=amqps://east.example.com:5671,amqps://west.example.com:5671
        - --tls-ca=/etc/understudy/ca/ca.crt
        - --metrics=:15693
        - --memory-limit=64MiB
      ports:
        - {name: sidecar-metrics, containerPort: 15693}
      startupProbe:
        httpGet: {path: /health/ready, port: 15693}
        periodSeconds: 1
        failureThreshold: 60
      livenessProbe: # passes during an outage of the cluster
        httpGet: {path: /health/live, port: 15693}
        timeoutSeconds: 5
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {memory: 256Mi} # enough for this --memory-limit and about 200 busy connections
      securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts:
        - {name: understudy-ca, mountPath: /etc/understudy/ca, readOnly: true}
  containers:
    - name: worker
      image: REGISTRY/worker:VERSION
      env:
        - {name: AMQP_HOST, value: 127.0.0.1} # the login and the vhost stay as they are
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
  volumes:
    - {name: understudy-ca, configMap: {name: understudy-ca}}
