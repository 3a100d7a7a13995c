# An application behind Understudy's sidecar, for Kubernetes 1.29 or later. Replace the images and --to.
# Kubernetes starts such an init container before the application, and stops it afterwards.
apiVersion: v1
kind: Pod
metadata:
  name: worker
spec:
  terminationGracePeriodSeconds: 60 # for the application, and then for the sidecar's --stop-timeout
  initContainers:
    - name: understudy-sidecar
      image: REGISTRY/understudy:VERSION
      restartPolicy: Always
      args: [sidecar, "--listen=127.0.0.1:5672", "--to=understudy:5672", "--metrics=:15693", --memory-limit=64MiB]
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
      securityContext:
        runAsNonRoot: true
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
  containers:
    - name: worker
      image: REGISTRY/worker:VERSION
      env:
        - {name: AMQP_HOST, value: 127.0.0.1} # the login and the vhost stay as they are
