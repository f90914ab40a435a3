# Each alert fires on what it is for, and none fires on a healthy node.
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - name: a device is silent after an hour without a message at any gateway
    interval: 1m
    input_series:
      - {series: 'weft_gateway_last_message_seconds{device="dead", instance="a"}', values: "60x70"}
      - {series: 'weft_gateway_last_message_seconds{device="moved", instance="a"}', values: "60x70"}
      - series: 'weft_gateway_last_message_seconds{device="moved", instance="b"}'
        values: "0+60x70"
      - series: 'weft_gateway_last_message_seconds{device="new", instance="a"}'
        values: "_x40 0x30"
    alert_rule_test:
      - {alertname: WeftDeviceSilent, eval_time: 59m, exp_alerts: []}
      - alertname: WeftDeviceSilent
        eval_time: 63m
        exp_alerts:
          - exp_labels: {device: dead}
            exp_annotations: {summary: "device dead is silent: check it, or run `weft device off`"}

  - name: Prometheus has no token for a site
    interval: 1m
    input_series:
      - {series: 'weft_gateway_withheld{instance="a"}', values: "1x10"}
      - {series: 'weft_gateway_withheld{instance="fine"}', values: "0x10"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="WeftMetricsWithheld", instance="a"}', value: 1}

  - name: one gateway is down, one does not deliver, one is healthy
    interval: 1m
    input_series:
      - {series: 'up{job="weft-gateway", instance="a"}', values: "0x20"}
      - {series: 'weft_gateway_oldest_age_ms{instance="b"}', values: "0+60000x20"}
      - {series: 'up{job="weft-gateway", instance="c"}', values: "1x20"}
      - {series: 'weft_gateway_oldest_age_ms{instance="c"}', values: "9000x20"}
      - {series: 'weft_gateway_fleet_unread_seconds{instance="b"}', values: "21000+60x20"}
      - {series: 'weft_gateway_fleet_unread_seconds{instance="c"}', values: "10x20"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="WeftGatewayDown", instance="a"}', value: 1}
          - {labels: '{alertname="WeftGatewayBacklog", instance="b"}', value: 1}
          - {labels: '{alertname="WeftFleetUnread", instance="b"}', value: 1}

  - name: wrong clocks and coming expiries
    interval: 1m
    input_series:
      - {series: 'weft_clock_refused_step_seconds{instance="a"}', values: "90000x20"}
      - {series: 'weft_clock_refused_step_seconds{instance="fine"}', values: "0x20"}
      - {series: 'weft_ledger_time_offset_seconds{instance="a"}', values: "-60x20"}
      - {series: 'weft_ledger_time_offset_seconds{instance="fine"}', values: "0x20"}
      - {series: 'weft_expiry_seconds{kind="reader_token", instance="a"}', values: "1209900-60x20"}
      - {series: 'weft_expiry_seconds{kind="certificate", instance="fine"}', values: "2500000x20"}
      - {series: 'weft_gateway_expiry_seconds{kind="certificate", instance="g"}', values: "-5x20"}
      - {series: 'weft_gateway_clock_offset_seconds{instance="g"}', values: "-3600x20"}
      - {series: 'weft_gateway_clock_offset_seconds{instance="fine"}', values: "0x20"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="WeftClockStepRefused", instance="a"}', value: 1}
          - {labels: '{alertname="WeftLedgerTimeDiffers", instance="a"}', value: 1}
          - {labels: '{alertname="WeftExpiresSoon", instance="a"}', value: 1}
          - {labels: '{alertname="WeftExpiresSoon", instance="g"}', value: 1}
          - {labels: '{alertname="WeftGatewayClockWrong", instance="g"}', value: 1}

  - name: a lack of open files, and a gateway whose disk fills
    interval: 2m
    input_series:
      - {series: 'weft_gateway_open_files_refusals_total{instance="a"}', values: "0+1x220"}
      - {series: 'weft_gateway_disk_free_bytes{instance="a"}', values: "9000000-1000x220"}
      - {series: 'weft_open_files_refusals_total{instance="b"}', values: "0+1x220"}
      - {series: 'weft_gateway_open_files_refusals_total{instance="c"}', values: "5x220"}
      - {series: 'weft_gateway_disk_free_bytes{instance="c"}', values: "9000000-10x220"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 7h
        exp_samples:
          - {labels: '{alertname="WeftGatewayOpenFiles", instance="a"}', value: 1}
          - {labels: '{alertname="WeftGatewayDiskFilling", instance="a"}', value: 1}
          - {labels: '{alertname="WeftOpenFiles", instance="b"}', value: 1}

  - name: a link that stays full, and one that a burst fills
    interval: 1m
    input_series:
      - {series: 'weft_limiting_links{instance="a", kind="bandwidth"}', values: "1x20"}
      - {series: 'weft_limiting_links{instance="b", kind="bandwidth"}', values: "0x14 1x5"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeftLinkLimits", instance="a"}', value: 1}

  - name: a lost signed body, and refusals that last or pass
    interval: 10m
    input_series:
      - {series: 'weft_gateway_lost_bodies_total{instance="a"}', values: "0x15 1x5"}
      - {series: 'weft_gateway_lost_bodies_total{instance="b"}', values: "3x21"}
      - {series: 'weft_gateway_refused_total{instance="a", reason="signed_body"}', values: "0x13 4x7"}
      - {series: 'weft_gateway_refused_total{instance="b", reason="signed_body"}', values: "0+1x21"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples:
          - {labels: '{alertname="WeftSignedBodyLost", instance="a"}', value: 1}
          - {labels: '{alertname="WeftSignedBodyRefused", instance="b"}', value: 1}

  - name: one refused reading, an old one, and wrong logins
    interval: 10m
    input_series:
      - {series: 'weft_gateway_refused_total{instance="a", reason="format"}', values: "0x15 1x5"}
      - {series: 'weft_gateway_refused_total{instance="b", reason="quota"}', values: "3x21"}
      - {series: 'weft_gateway_refused_total{instance="c", reason="login"}', values: "0+1x21"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples:
          - {labels: '{alertname="WeftGatewayRefusesReadings", instance="a"}', value: 1}

  - name: a healthy node that orders what comes in
    interval: 30s
    input_series:
      - {series: 'up{job="weft", instance="a"}', values: "1x40"}
      - {series: 'weft_ready{instance="a"}', values: "1x40"}
      - {series: 'weft_commit_index{instance="a"}', values: "7+9x40"}
      - {series: 'weft_unordered_transactions{instance="a"}', values: "12x40"}
      - {series: 'weft_signing{kind="active", instance="a"}', values: "1x40"}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 20m, exp_samples: [{labels: "{}", value: 0}]}

  - name: an idle node makes no commits and has nothing to order
    interval: 30s
    input_series:
      - {series: 'weft_commit_index{instance="a"}', values: "7x40"}
      - {series: 'weft_unordered_transactions{instance="a"}', values: "0x40"}
    alert_rule_test:
      - {alertname: WeftNothingFinal, eval_time: 15m, exp_alerts: []}

  - name: disks at and near their limits
    interval: 1m
    input_series:
      - {series: 'weft_disk_until_full_seconds{instance="soon"}', values: "86400x130"}
      - {series: 'weft_disk_until_full_seconds{instance="roomy"}', values: "9000000x130"}
      - {series: 'weft_disk_until_full_seconds{instance="steady"}', values: "-1x130"}
      - {series: 'weft_disk_until_full_seconds{instance="capped"}', values: "3600x130"}
      - {series: 'weft_retention_pruning{instance="soon"}', values: "0x130"}
      - {series: 'weft_retention_pruning{instance="capped"}', values: "1x130"}
      - {series: 'weft_retention_refusing{instance="archive"}', values: "1x130"}
      - {series: 'weft_retention_refusing{instance="roomy"}', values: "0x130"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 125m
        exp_samples:
          - {labels: '{alertname="WeftDiskFillsSoon", instance="soon"}', value: 1}
          - {labels: '{alertname="WeftRefusesReadings", instance="archive"}', value: 1}

  - name: everything is wrong
    interval: 30s
    input_series:
      - {series: 'up{job="weft", instance="gone"}', values: "0x40"}
      - {series: 'weft_ready{instance="a"}', values: "0x40"}
      - {series: 'weft_commit_index{instance="a"}', values: "7x40"}
      - {series: 'weft_unordered_transactions{instance="a"}', values: "3x40"}
      - {series: 'weft_commit_durable_seconds_bucket{le="0.1", instance="a"}', values: "0x40"}
      - {series: 'weft_commit_durable_seconds_bucket{le="0.4", instance="a"}', values: "0+50x40"}
      - {series: 'weft_commit_durable_seconds_bucket{le="+Inf", instance="a"}', values: "0+50x40"}
      - {series: 'weft_faults_total{kind="late", instance="a"}', values: "0+5x40"}
      - {series: 'weft_faults_total{kind="refused", instance="a"}', values: "0+5x40"}
      - {series: 'weft_signing{kind="alarmed", instance="a"}', values: "1x40"}
      - {series: 'weft_pending_epoch{instance="a"}', values: "1x40"}
      - {series: 'weft_protocol{instance="a"}', values: "1x40"}
      - {series: 'weft_pending_protocol{instance="a"}', values: "2x40"}
      - {series: 'weft_newest_protocol{instance="a"}', values: "2x40"}
      - {series: 'weft_pending_epoch{instance="old"}', values: "4x40"}
      - {series: 'weft_protocol{instance="old"}', values: "2x40"}
      - {series: 'weft_pending_protocol{instance="old"}', values: "3x40"}
      - {series: 'weft_newest_protocol{instance="old"}', values: "2x40"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="WeftDown", instance="gone"}', value: 1}
          - {labels: '{alertname="WeftNotReady", instance="a"}', value: 1}
          - {labels: '{alertname="WeftNothingFinal", instance="a"}', value: 1}
          - {labels: '{alertname="WeftSlowDisk", instance="a"}', value: 1}
          - {labels: '{alertname="WeftBlamesPeers", instance="a"}', value: 1}
          - {labels: '{alertname="WeftValidatorSilent", instance="a"}', value: 1}
          - {labels: '{alertname="WeftEpochChangeWaits", instance="a"}', value: 1}
          - {labels: '{alertname="WeftUpgradeNeeded", instance="old"}', value: 1}

  - name: a peer reports a recovery that the node lacks
    interval: 1m
    input_series:
      - {series: 'weft_recovery_reports{instance="a"}', values: "1x5"}
      - {series: 'weft_recovery_reports{instance="fine"}', values: "0x5"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="WeftRecoveryReported", instance="a"}', value: 1}

  - name: a connector loses samples once
    interval: 1m
    input_series:
      - {series: 'weft_forward_lost_samples{cause="refused", stream="a"}', values: "_ 3 _x30"}
    promql_expr_test:
      - expr: count by (alertname, cause, stream) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="WeftSamplesLost", cause="refused", stream="a"}', value: 1}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples: []
