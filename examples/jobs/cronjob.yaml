# Runs the backup once a day, even if Kubernetes starts a second pod for a firing.
apiVersion: batch/v1
kind: CronJob
metadata:
  # The key is this name and the scheduled minute. Clusters with the same name, schedule and zone share each firing.
  name: nightly
spec:
  schedule: '0 3 * * *'
  timeZone: Etc/UTC
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: backup
              image: registry.example/backup # with the holdfast command
              command: [holdfast, run, nightly, --once, $(JOB_NAME), --, ./backup.sh]
              env:
                - name: JOB_NAME
                  valueFrom: { fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/job-name']" } }
              # HOLDFAST_URL and HOLDFAST_API_KEY
              envFrom:
                - secretRef: { name: nightly }
