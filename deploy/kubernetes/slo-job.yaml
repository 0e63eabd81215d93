# Checks the service levels from several pods, which start together and each send their share of the rate.
# It runs beside a service that was installed by docs/operating/kubernetes.md. Set `image`, HOLDFAST_URL and the
# number of pods, then:
#
#   kubectl --namespace holdfast create secret generic holdfast-slo --from-literal api-key="$KEY" --from-file ca.crt=holdfast.crt --from-literal start-at=$(($(date +%s) + 120))
#   kubectl --namespace holdfast apply -f deploy/kubernetes/slo-job.yaml
#   # when all pods have ended:
#   kubectl --namespace holdfast logs -l job-name=holdfast-slo --tail=-1 > pods.log
#   holdfast slo --merge pods.log --out report
#   kubectl --namespace holdfast delete job,secret holdfast-slo
apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-slo
  # The service's namespace, from which HOLDFAST_URL reaches it and its network policy admits the pods.
  namespace: holdfast
spec:
  # Keep these two and --drivers equal.
  completions: 3
  parallelism: 3
  # A miss must neither repeat the load nor stop the other pods.
  completionMode: Indexed
  backoffLimitPerIndex: 0
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast-slo }
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      affinity:
        # A driver should compete neither with the servers nor with another driver.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchExpressions:
                    - { key: app.kubernetes.io/name, operator: In, values: [holdfast, holdfast-slo] }
      containers:
        - name: driver
          image: holdfast
          args: [slo, --only=steady, --drivers=3, '--start-at=$(START_AT)', --json=-]
          env:
            - { name: HOLDFAST_URL, value: 'https://holdfast:7420' }
            - name: HOLDFAST_API_KEY
              valueFrom: { secretKeyRef: { name: holdfast-slo, key: api-key } }
            - name: START_AT
              valueFrom: { secretKeyRef: { name: holdfast-slo, key: start-at } }
            # Remove this if a public authority has signed the certificate.
            - { name: NODE_EXTRA_CA_CERTS, value: /etc/holdfast/ca.crt }
          resources:
            # No CPU limit, because a throttled driver sends late.
            requests: { cpu: '1', memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
      volumes:
        - { name: data, emptyDir: { sizeLimit: 256Mi } }
        - { name: secrets, secret: { secretName: holdfast-slo } }
