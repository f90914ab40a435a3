# Alerts for Prometheus. `promtool test rules deploy/alerts_test.yml` shows that each one fires.
groups:
  - name: weft-gateway
    rules:
      - alert: WeftGatewayDown
        expr: up{job="weft-gateway"} == 0
        for: 2m
        annotations:
          summary: "gateway {{ $labels.instance }} does not respond: check its log and restart it"

      - alert: WeftGatewayBacklog
        expr: weft_gateway_oldest_age_ms > 300000
        for: 5m
        annotations:
          summary: "messages wait at gateway {{ $labels.instance }}: check its log and its node"

      - alert: WeftSignedBodyLost
        expr: increase(weft_gateway_lost_bodies_total[1h]) > 0
        annotations:
          summary: "a body that gateway {{ $labels.instance }} accepted took no effect: see its log"

      - alert: WeftSignedBodyRefused
        expr: increase(weft_gateway_refused_total{reason="signed_body"}[1h]) > 0
        for: 2h
        annotations:
          summary: "gateway {{ $labels.instance }} keeps refusing signed bodies: see its log"

      - alert: WeftGatewayRefusesReadings
        # A device that still sends other readings is not silent.
        expr: >-
          increase(weft_gateway_refused_total{
          reason=~"format|quota|not_allowed|disk_full|storage"}[1h]) > 0
        annotations:
          summary: >-
            gateway {{ $labels.instance }} refuses readings ({{ $labels.reason }}): see its log

      - alert: WeftFleetUnread
        expr: weft_gateway_fleet_unread_seconds > 6 * 3600
        annotations:
          summary: "gateway {{ $labels.instance }} has the only copy of readings: check its exporter"

      - alert: WeftGatewayDiskFilling
        # The trend of the last two days reaches zero within two weeks.
        expr: >-
          predict_linear(weft_gateway_disk_free_bytes[2d], 14 * 86400) < 0
          and weft_gateway_disk_free_bytes >= 0
        for: 6h
        annotations:
          summary: "the disk of gateway {{ $labels.instance }} fills within two weeks: enlarge it"

      - alert: WeftGatewayOpenFiles
        expr: increase(weft_gateway_open_files_refusals_total[10m]) > 0
        annotations:
          summary: "gateway {{ $labels.instance }} refuses connections: raise its LimitNOFILE"

      - alert: WeftDeviceSilent
        # One hour in total. A new device has the time 0, and so 45 minutes for its first message.
        # `max`, because a device may use any of several gateways.
        expr: time() - max by (device) (weft_gateway_last_message_seconds) > 15 * 60
        for: 45m
        annotations:
          summary: "device {{ $labels.device }} is silent: check it, or run `weft device off`"

      - alert: WeftMetricsWithheld
        # A site names its devices only to a credential, and WeftDeviceSilent needs those names.
        expr: weft_gateway_withheld == 1
        for: 5m
        annotations:
          summary: "site {{ $labels.instance }} hides its devices: give Prometheus a reader token"

      - alert: WeftGatewayClockWrong
        expr: weft_gateway_clock_offset_seconds != 0
        for: 5m
        annotations:
          summary: "the clock of gateway {{ $labels.instance }} is wrong: synchronize it by NTP"

  - name: weft
    rules:
      - alert: WeftDown
        expr: up{job="weft"} == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} does not respond: check its log and restart it"

      - alert: WeftNotReady
        expr: weft_ready == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} is not ready: its /readyz names the cause"

      - alert: WeftOpenFiles
        expr: increase(weft_open_files_refusals_total[10m]) > 0
        annotations:
          summary: "{{ $labels.instance }} refuses connections: raise its LimitNOFILE"

      - alert: WeftLinkLimits
        expr: weft_limiting_links > 0
        for: 15m
        annotations:
          summary: >-
            a link limits {{ $labels.instance }} by {{ $labels.kind }}: `weft doctor` names the peer

      - alert: WeftNothingFinal
        expr: rate(weft_commit_index[5m]) == 0 and weft_unordered_transactions > 0
        for: 1m
        annotations:
          summary: "no commit at {{ $labels.instance }}: check /readyz of the validators"

      - alert: WeftSlowDisk
        expr: >-
          histogram_quantile(0.99, rate(weft_commit_durable_seconds_bucket[5m])) > 0.2
        for: 5m
        annotations:
          summary: "the disk of {{ $labels.instance }} is slow: check its load"

      - alert: WeftDiskFillsSoon
        expr: >-
          weft_disk_until_full_seconds > 0 < 7 * 86400
          unless weft_retention_pruning == 1
        for: 2h
        annotations:
          summary: "{{ $labels.instance }} reaches its disk limit within a week: add disk space"

      - alert: WeftRefusesReadings
        expr: weft_retention_refusing == 1
        annotations:
          summary: "{{ $labels.instance }} refuses readings, and may delete old ones: add disk space"

      - alert: WeftBlamesPeers
        expr: sum by (instance) (rate(weft_faults_total[5m])) > 0.1
        for: 5m
        annotations:
          summary: "peers of {{ $labels.instance }} break the protocol: its log names them"

      - alert: WeftValidatorSilent
        expr: weft_signing{kind=~"observer|alarmed"} == 1
        annotations:
          summary: "validator {{ $labels.instance }} does not sign: its /readyz names the cause"

      - alert: WeftUpgradeNeeded
        expr: weft_pending_protocol > weft_newest_protocol
        annotations:
          summary: "{{ $labels.instance }} stops at the next epoch: install a newer weft"

      - alert: WeftEpochChangeWaits
        # A protocol upgrade waits up to 7 days on purpose.
        expr: weft_pending_epoch > 0 unless weft_pending_protocol > (weft_protocol > 1)
        for: 10m
        annotations:
          summary: "an approved config waits at {{ $labels.instance }}: see weft committee"

      - alert: WeftRecoveryReported
        expr: weft_recovery_reports > 0
        annotations:
          summary: "{{ $labels.instance }} may have missed a committee recovery: run `weft doctor`"

      - alert: WeftClockStepRefused
        expr: weft_clock_refused_step_seconds > 0
        annotations:
          summary: "the clock of {{ $labels.instance }} jumped: correct it, or `weft clock accept`"

      - alert: WeftLedgerTimeDiffers
        expr: weft_ledger_time_offset_seconds != 0
        for: 2m
        annotations:
          summary: "the ledger time differs at {{ $labels.instance }}: check the clocks with NTP"

      - alert: WeftSamplesLost
        # `weft forward` writes this metric beside the readings.
        expr: sum by (cause, stream) (sum_over_time(weft_forward_lost_samples[15m])) > 0
        annotations:
          summary: "samples of {{ $labels.stream }} are lost ({{ $labels.cause }}): check its clock"

      - alert: WeftExpiresSoon
        expr: weft_expiry_seconds < 14 * 86400 or weft_gateway_expiry_seconds < 14 * 86400
        annotations:
          summary: "a {{ $labels.kind }} of {{ $labels.instance }} expires: see `weft doctor`"
