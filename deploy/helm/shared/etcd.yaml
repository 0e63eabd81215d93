# Generated from deploy/kubernetes/etcd/etcd.yaml by tools/sync-chart.js. Do not edit.
# The Helm chart loads this file too, and finds the labels by their text: keep them in the form { key: value }.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  serviceName: etcd
  # To add members, also run `etcdctl member add` and change --initial-cluster.
  replicas: 3
  # Start the members in parallel, because none becomes ready without a quorum.
  podManagementPolicy: Parallel
  # An update restarts one member at a time, and goes on only when that member is ready again.
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: { app.kubernetes.io/name: etcd }
  template:
    metadata:
      labels: { app.kubernetes.io/name: etcd }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      # Two members on one machine would fail together.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector: &members
            matchLabels: { app.kubernetes.io/name: etcd }
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: *members
      containers:
        - name: etcd
          image: gcr.io/etcd-development/etcd
          command:
            - etcd
            - --name=$(NAME)
            - --data-dir=/data/etcd
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(NAME).$(SHARD):2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(NAME).$(SHARD):2380
            - --initial-cluster=$(SHARD)-0=http://$(SHARD)-0.$(SHARD):2380,$(SHARD)-1=http://$(SHARD)-1.$(SHARD):2380,$(SHARD)-2=http://$(SHARD)-2.$(SHARD):2380
            - --initial-cluster-token=$(SHARD)
            # etcd would otherwise log each of Holdfast's frequent compactions.
            - --log-level=warn
            - --quota-backend-bytes=8589934592
            - --compaction-batch-limit=500
            - --compaction-sleep-interval=5ms
          # Sets ETCD_INITIAL_CLUSTER_STATE for a member that has lost its volume. A change of the pod itself
          # would restart the other two members, and cost the quorum.
          envFrom:
            - configMapRef: { name: etcd-state, optional: true }
          env:
            - name: NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: SHARD
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['holdfast-shard']" } }
            # For `kubectl exec etcd-s0-0 -- etcdctl …`.
            - {
                name: ETCDCTL_ENDPOINTS,
                value: 'http://$(SHARD)-0.$(SHARD):2379,http://$(SHARD)-1.$(SHARD):2379,http://$(SHARD)-2.$(SHARD):2379',
              }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
          startupProbe: &alive
            httpGet: { path: /livez, port: client }
            periodSeconds: 5
            # Allow five minutes, because a member that was down for long first receives the whole database.
            failureThreshold: 60
          livenessProbe:
            <<: *alive
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: '1', memory: 1Gi }
            limits: { memory: 8Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        # Space for the 8 GiB quota, a copy during defragmentation, and the log. Use storage with fast fsync.
        resources: { requests: { storage: 20Gi } }
---
apiVersion: v1
kind: Service
metadata:
  name: etcd
spec:
  clusterIP: None
  # Members must be able to resolve each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: etcd }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: etcd }
---
# Access to etcd controls every lock, so admit only Holdfast and the other members.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: etcd }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            # Not matchLabels: kustomize would add the shard's label there, which Holdfast's pods don't have.
            matchExpressions: [{ key: app.kubernetes.io/name, operator: In, values: [holdfast] }]
      ports:
        - { port: client }
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: etcd }
      ports:
        - { port: client }
        - { port: peer }
