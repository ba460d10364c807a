# Alerts on the file of `quorate readiness --metrics`. Include this file under rule_files in prometheus.yml.
groups:
  - name: quorate-readiness
    rules:
      - alert: QuorateLossNotSurvived
        expr: quorate_readiness_survives == 0 unless quorate_readiness_accepted == 1
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.kind }} {{ $labels.name }} may not survive this loss: {{ $labels.loss }}.'
          description: Run quorate readiness, which names the reason and the next command.

      - alert: QuorateDepartureUnfinished
        expr: quorate_readiness_holdings > 0
        labels:
          severity: critical
        annotations:
          summary: A departed person or a lost machine can still use keys or credentials.
          description: Run quorate readiness, which lists the remaining steps.

      - alert: QuorateExpiresSoon
        expr: quorate_readiness_expiry_timestamp_seconds - time() < 30 * 86400 or quorate_readiness_evidence_expiring > 0
        labels:
          severity: warning
        annotations:
          summary: A certificate, key, credential, licence or piece of evidence expires soon.
          description: Run quorate readiness, which lists the expiries.

      - alert: QuorateReadinessStale
        expr: time() - quorate_readiness_timestamp_seconds > 2 * 86400 or absent(quorate_readiness_timestamp_seconds)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: quorate readiness has not run for two days.
          description: Check the nightly job. The other readiness metrics are outdated.
