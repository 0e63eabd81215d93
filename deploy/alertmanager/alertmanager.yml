# Critical alerts go to PagerDuty and Slack, warnings only to Slack. Each of the two secret files must contain only
# the secret, without a trailing newline.
route:
  receiver: slack
  # Page once per shard, however many processes report it.
  group_by: [alertname, shard]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 4h
  routes:
    - matchers: [severity="critical"]
      receiver: pagerduty-and-slack

# A broken shard triggers several alerts. The alert that names the cause inhibits the others.
inhibit_rules:
  - source_matchers: [alertname="HoldfastShardDown"]
    target_matchers:
      [alertname=~"EtcdMemberDown|HoldfastShardWithoutOwner|HoldfastCommitsSlow|HoldfastStandbyBehind"]
    equal: [shard]
  - source_matchers: [alertname=~"HoldfastShardDown|HoldfastShardWithoutOwner"]
    target_matchers:
      - alertname=~"HoldfastSlotsWithoutOwner|HoldfastErrors|HoldfastSlow|HoldfastOutcomeUnknown|HoldfastOverloaded"
    equal: [job]
  - source_matchers: [alertname="HoldfastErrors"]
    target_matchers: [alertname=~"HoldfastOutcomeUnknown|HoldfastOverloaded"]
    equal: [job]
  - source_matchers: [alertname="EtcdMemberDown"]
    target_matchers: [alertname="HoldfastProblem", code="member_down"]
  - source_matchers: [alertname="HoldfastDown"]
    target_matchers: [alertname="HoldfastProblem", code=~"too_few_owners|owner_unreachable"]
    equal: [job]
  - source_matchers: [alertname="HoldfastCutOff"]
    target_matchers: [alertname="HoldfastYielded"]
    equal: [job, instance]

receivers:
  - name: pagerduty-and-slack
    pagerduty_configs:
      - routing_key_file: /etc/alertmanager/pagerduty-routing-key
        description: '{{ (index .Alerts 0).Annotations.summary }}'
        details:
          description: '{{ (index .Alerts 0).Annotations.description }}'
          runbook: '{{ .CommonAnnotations.runbook }}'
    slack_configs: &slack
      - api_url_file: /etc/alertmanager/slack-webhook-url
        channel: '#holdfast'
        send_resolved: true
        title: '{{ .Status | toUpper }} {{ .CommonLabels.severity }}: {{ .CommonLabels.alertname }}'
        text: |-
          {{ range .Alerts }}{{ .Annotations.summary }}. {{ .Annotations.description }}
          {{ end }}{{ .CommonAnnotations.runbook }}
  - name: slack
    slack_configs: *slack
