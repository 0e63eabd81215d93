apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  # No `replicas`: the autoscaler sets them.
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  # One new process after the other, each with time to get its slots.
  minReadySeconds: 10
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast }
    spec:
      # Without this the Service below would set HOLDFAST_PORT to its own address.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The pause of preStop, and 15 s for a process that hands its locks over and answers open requests.
      terminationGracePeriodSeconds: 45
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
            # Where the other processes reach this one. With IPv6: '[$(POD_IP)]:7420'.
            - { name: HOLDFAST_ADVERTISE, value: '$(POD_IP):7420' }
            - { name: HOLDFAST_SHARDS, value: /etc/holdfast/shards/shards.yaml }
            - { name: HOLDFAST_KEYS, value: /etc/holdfast/secrets/keys.yaml }
            - { name: HOLDFAST_CLUSTER_KEY, value: /etc/holdfast/secrets/cluster-key }
            # The autoscaler adds a process before one worker is fully loaded.
            - { name: HOLDFAST_WORKERS, value: '1' }
            - { name: HOLDFAST_LOG, value: json }
          # Alive is a process that answers at all. It is not restarted because etcd is away.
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
            # A stopping process closes its port at once. The nodes need a moment to stop sending clients there.
            preStop: { sleep: { seconds: 5 } }
          resources:
            # No limit for the processor: a process that is throttled can't renew its leases.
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
        # Only remembers how far the shards were. The locks are in etcd.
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
