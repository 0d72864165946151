# Tests of docs/monitoring/alerts.yml. `promtool test rules` runs them.
rule_files: [../../docs/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster causes no alert, even if a new leader is elected once
    interval: 1m
    input_series:
      - {series: 'up{job="tally", instance="a"}', values: "1x120"}
      - {series: 'up{job="tally", instance="b"}', values: "1x120"}
      - {series: 'up{job="tally", instance="c"}', values: "1x60 0 1x59"}
      - {series: 'tally_role{job="tally", instance="a", role="leader"}', values: "1x60 0x60"}
      - {series: 'tally_role{job="tally", instance="b", role="leader"}', values: "0x60 1x60"}
      - {series: 'tally_term{job="tally", instance="a"}', values: "1x60 2x60"}
      - {series: 'tally_quorum_full{job="tally", instance="a"}', values: "0x120"}
      - {series: 'tally_disk_full{job="tally", instance="a"}', values: "0x120"}
      - {series: 'tally_disk_stalled_seconds{job="tally", instance="a"}', values: "0x120"}
      - {series: 'tally_sync_seconds{job="tally", instance="a"}', values: "0.01x120"}
      - {series: 'tally_commit_seconds{job="tally", instance="a"}', values: "0.02x120"}
      - {series: 'tally_overloaded{job="tally", instance="a"}', values: "0x120"}
      - {series: 'tally_disk_free_bytes{job="tally", instance="a"}', values: "10000000-100x120"}
      - {series: 'tally_repairing{job="tally", instance="a"}', values: "0x120"}
      - {series: 'tally_index{job="tally", instance="a", what="commit"}', values: "0+9000x120"}
      - {series: 'tally_index{job="tally", instance="a", what="applied"}', values: "0+9000x120"}
      - {series: 'tally_index{job="tally", instance="b", what="applied"}', values: "0+9000x120"}
      - {series: 'tally_answers_total{job="tally", outcome="ok"}', values: "0+9000x120"}
      - {series: 'tally_answers_total{job="tally", outcome="not_applied"}', values: "0+90x120"}
      - {series: 'tally_stage_seconds_bucket{job="tally", stage="replied", le="0.01"}',
         values: "0+9000x120"}
      - {series: 'tally_stage_seconds_bucket{job="tally", stage="replied", le="+Inf"}',
         values: "0+9000x120"}
      - {series: 'tally_certificate_expiry_timestamp_seconds{job="tally", instance="a"}',
         values: "1300000x120"}
      - {series: 'tally_redis_refused_total{job="tally", reason="name"}', values: "7x120"}
      - {series: 'tally_redis_refused_total{job="tally", reason="moved"}', values: "0+9x120"}
      - {series: 'tally_peer_differs_at{job="tally", instance="a", peer="2"}', values: "0x120"}
      - {series: 'tally_sessions{job="tally", instance="a"}', values: "500x120"}
      - {series: 'tally_sessions_max{job="tally", instance="a"}', values: "1000x120"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 59m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 62m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: each alert notices the problem that it is for
    interval: 1m
    input_series:
      - {series: 'up{job="tally", instance="a"}', values: "1x120"}
      - {series: 'up{job="tally", instance="b"}', values: "0x120"}
      - {series: 'up{job="tally", instance="c"}', values: "0x120"}
      - {series: 'tally_role{job="tally", instance="a", role="leader"}', values: "0x120"}
      - {series: 'tally_term{job="tally", instance="a"}', values: "1+1x120"}
      - {series: 'tally_quorum_full{job="tally", instance="a"}', values: "1x120"}
      - {series: 'tally_disk_full{job="tally", instance="a"}', values: "1x120"}
      - {series: 'tally_disk_stalled_seconds{job="tally", instance="a"}', values: "3+60x120"}
      - {series: 'tally_sync_seconds{job="tally", instance="a"}', values: "0.6x120"}
      - {series: 'tally_commit_seconds{job="tally", instance="a"}', values: "1x120"}
      - {series: 'tally_overloaded{job="tally", instance="a"}', values: "1x120"}
      - {series: 'tally_disk_free_bytes{job="tally", instance="a"}', values: "1000000-5000x120"}
      - {series: 'tally_repairing{job="tally", instance="a"}', values: "1x120"}
      - {series: 'tally_index{job="tally", instance="a", what="commit"}', values: "200000+9000x120"}
      - {series: 'tally_index{job="tally", instance="a", what="applied"}', values: "0+9000x120"}
      - {series: 'tally_answers_total{job="tally", outcome="ok"}', values: "0+9000x120"}
      - {series: 'tally_answers_total{job="tally", outcome="not_applied"}', values: "0+900x120"}
      - {series: 'tally_stage_seconds_bucket{job="tally", stage="replied", le="0.5"}',
         values: "0+9000x120"}
      - {series: 'tally_stage_seconds_bucket{job="tally", stage="replied", le="1"}',
         values: "0+9900x120"}
      - {series: 'tally_stage_seconds_bucket{job="tally", stage="replied", le="+Inf"}',
         values: "0+9900x120"}
      - {series: 'tally_certificate_expiry_timestamp_seconds{job="tally", instance="a"}',
         values: "1200000x120"}
      - {series: 'tally_redis_refused_total{job="tally", reason="name"}', values: "0x115 1x5"}
      - {series: 'tally_peer_differs_at{job="tally", instance="a", peer="2"}', values: "17x120"}
      - {series: 'tally_keys{job="tally", instance="a"}', values: "900x120"}
      - {series: 'tally_keys_max{job="tally", instance="a"}', values: "1000x120"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="TallyAllDisksFull"}', value: 1}
          - {labels: '{alertname="TallyCertificateExpires"}', value: 1}
          - {labels: '{alertname="TallyDamagedData"}', value: 1}
          - {labels: '{alertname="TallyDiskFillsUp"}', value: 1}
          - {labels: '{alertname="TallyDiskFull"}', value: 1}
          - {labels: '{alertname="TallyDiskHangs"}', value: 1}
          - {labels: '{alertname="TallyDiskSlow"}', value: 1}
          - {labels: '{alertname="TallyLimitNear"}', value: 1}
          - {labels: '{alertname="TallyMajorityDown"}', value: 1}
          - {labels: '{alertname="TallyManyElections"}', value: 1}
          - {labels: '{alertname="TallyNoLeader"}', value: 1}
          - {labels: '{alertname="TallyNodeBehind"}', value: 1}
          - {labels: '{alertname="TallyNodeDown"}', value: 2}
          - {labels: '{alertname="TallyRefusesRedisWrites"}', value: 1}
          - {labels: '{alertname="TallyOverloaded"}', value: 1}
          - {labels: '{alertname="TallyRefusesRequests"}', value: 1}
          - {labels: '{alertname="TallySlow"}', value: 1}
          - {labels: '{alertname="TallyStatesDiffer"}', value: 1}
