# Generated from deploy/kubernetes/base/holdfast.yaml by tools/sync-chart.js. Do not edit.
# The Helm chart loads this file too, and finds the labels by their text: keep them in the form { key: value }.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  # `replicas` is omitted because the autoscaler sets it.
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  # Replace one process at a time, and give each time to receive its slots.
  minReadySeconds: 10
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast }
    spec:
      # Service links would set HOLDFAST_PORT to the address of the Service below.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The preStop pause, HOLDFAST_STOP_TIMEOUT, and 10 s to spare.
      terminationGracePeriodSeconds: 315
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - &spread
          topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: holdfast }
          matchLabelKeys: [pod-template-hash]
        - <<: *spread
          topologyKey: topology.kubernetes.io/zone
      containers:
        - name: holdfast
          image: holdfast
          ports:
            - { name: http, containerPort: 7420 }
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            # The address at which peers reach this process. With IPv6, use '[$(POD_IP)]:7420', and set
            # HOLDFAST_HOST to '::'.
            - { name: HOLDFAST_ADVERTISE, value: '$(POD_IP):7420' }
            - { name: HOLDFAST_SHARDS, value: /etc/holdfast/shards/shards.yaml }
            - { name: HOLDFAST_KEYS, value: /etc/holdfast/secrets/keys.yaml }
            - { name: HOLDFAST_CLUSTER_KEY, value: /etc/holdfast/secrets/cluster-key }
            # A new pod can't tell new shards from an etcd that has lost its disk. `holdfast shards init` creates the cluster.
            - { name: HOLDFAST_JOIN_ONLY, value: 'on' }
            # Fewer owners are reported as a problem. Change it with minReplicas in autoscaler.yaml.
            - { name: HOLDFAST_EXPECT_OWNERS, value: '3' }
            # The autoscaler adds a process before one worker is fully loaded.
            - { name: HOLDFAST_WORKERS, value: '1' }
            # A stop takes this long only with many millions of locks. Change the grace period with it.
            - { name: HOLDFAST_STOP_TIMEOUT, value: 300s }
            - { name: HOLDFAST_LOG, value: json }
          # Liveness only checks that the process responds, so an etcd outage does not restart it.
          startupProbe: &alive
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            <<: *alive
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          lifecycle:
            # A stopping process turns new clients away, so first give the nodes time to stop routing to it.
            preStop: { sleep: { seconds: 5 } }
          resources:
            # No CPU limit, because a throttled process can't renew its leases.
            requests: { cpu: '1', memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: shards, mountPath: /etc/holdfast/shards, readOnly: true }
            - { name: secrets, mountPath: /etc/holdfast/secrets, readOnly: true }
      volumes:
        # Holds only the shard positions that detect a restored etcd. The locks are in etcd.
        - { name: data, emptyDir: { sizeLimit: 64Mi } }
        - { name: shards, configMap: { name: shards } }
        - { name: secrets, secret: { secretName: holdfast } }
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: http, port: 7420, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
