# Alerts for Prometheus. `page` needs a person now, `ticket` during working hours. docs/reference/troubleshooting.md says what to do about each.
groups:
  - name: sluice
    rules:
      # These three cover every problem that needs a person. The range bridges the moments in which a probe or a retry hides one.
      # The sums differ if a scrape had a problem that is not one of some accounts. All problems of a 1.1.0 replica count.
      # If scrapes are over a minute apart, the range can be empty. The part after `or` then reads the last scrape.
      - alert: SluiceStandstill
        expr: >-
          max by (kind) (
            max_over_time(sluice_problems{kind!~"held|failed|suspect_successes"}[1m])
            unless sum_over_time(sluice_problems[1m]) == sum_over_time(sluice_account_problems[1m])
            or sluice_problems{kind!~"held|failed|suspect_successes"} unless sluice_problems == sluice_account_problems
          ) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "Calls do not get through ({{ $labels.kind }}). The overview of Sluice names the cause and the fix."
          runbook: docs/reference/troubleshooting.md#{{ $labels.kind }}

      - alert: SluiceAccountsInTrouble
        expr: max by (kind) (max_over_time(sluice_account_problems[1m]) or sluice_account_problems) > 0
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: "The calls of some accounts do not get through ({{ $labels.kind }}). The overview of Sluice names the cause and the fix."
          runbook: docs/reference/troubleshooting.md#{{ $labels.kind }}

      - alert: SluiceDecisionNeeded
        expr: >-
          max by (kind) (
            max_over_time(sluice_problems{kind=~"held|failed|suspect_successes"}[1m])
            or sluice_problems{kind=~"held|failed|suspect_successes"}
          ) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "Jobs need a decision ({{ $labels.kind }}). The overview of Sluice names the cause and the fix."
          runbook: docs/reference/troubleshooting.md#{{ $labels.kind }}

      - alert: SluiceJobsFailing
        expr: max by (upstream) (max_over_time(sluice_failing_jobs[1m]) or sluice_failing_jobs) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Jobs for {{ $labels.upstream }} keep failing. The overview of Sluice says why, and when it gives up.
          runbook: docs/reference/troubleshooting.md#sluicejobsfailing

      # Jobs must run all the time, because a failing job pauses for 15 minutes between its calls.
      - alert: SluiceNoCallEnds
        expr: >-
          max(min_over_time(sluice_jobs{state="running"}[15m])) > 0 and sum(increase(sluice_attempts_total[15m])) == 0
          unless sum(increase(sluice_polls_total[15m])) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Jobs are running, but no call has ended for 15 minutes.
          runbook: docs/reference/troubleshooting.md#sluicenocallends

      # On Kubernetes, only the pods of the API count, because the service `sluice` reaches no others. Elsewhere, the label is absent.
      - alert: SluiceNoData
        expr: absent(up{job="sluice", app_kubernetes_io_component!~"worker|live"} == 1)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: Sluice does not answer.
          runbook: docs/reference/troubleshooting.md#sluicenodata

      - alert: SluiceQuotaDisagrees
        expr: >-
          sum by (upstream) (increase(sluice_attempts_total{outcome="throttled"}[15m]))
          / sum by (upstream) (increase(sluice_attempts_total[15m])) > 0.05
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.upstream }} throttles {{ $value | humanizePercentage }} of the calls. Its quota is smaller than the rate limit."
          runbook: docs/reference/troubleshooting.md#sluicequotadisagrees

      - alert: SluiceForgottenPause
        expr: max by (kind, name) (sluice_paused) > 0
        for: 4h
        labels: { severity: ticket }
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.name }} has been paused for 4 hours.
          runbook: docs/reference/troubleshooting.md#sluiceforgottenpause
