# For `promtool test rules`. Each series is healthy for ten minutes and then triggers its alert.
rule_files: [../../packaging/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_has_leader{instance="m1"}', values: 1x9 0x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: EcconfigdNoLeader}
      - eval_time: 20m
        alertname: EcconfigdNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, instance: m1}
            exp_annotations: {summary: "m1 has no leader: commits fail; mail is not affected. Run `ecconfigd members`."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_member_up{member="m1"}', values: 1x9 0x30}
    alert_rule_test:
      - {eval_time: 12m, alertname: EcconfigdMemberDown}
      - eval_time: 20m
        alertname: EcconfigdMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, member: m1}
            exp_annotations: {summary: "m1 is unreachable from another member. Run `systemctl status ecconfigd` on it."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_member_behind_entries{member="m1"}', values: 0x9 3x30}
    alert_rule_test:
      - {eval_time: 14m, alertname: EcconfigdMemberBehind}
      - eval_time: 20m
        alertname: EcconfigdMemberBehind
        exp_alerts:
          - exp_labels: {severity: warning, member: m1}
            exp_annotations: {summary: "m1 is lagging behind the leader. Run `journalctl -u ecconfigd` on it."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_nodes{subcluster="west",state="behind"}', values: 0x9 3x30}
      - {series: 'ecconfigd_nodes{subcluster="east",state="pending"}', values: 3x40}
    alert_rule_test:
      - {eval_time: 14m, alertname: EcconfigdNodesBehind}
      - eval_time: 20m
        alertname: EcconfigdNodesBehind
        exp_alerts:
          - exp_labels: {severity: warning, subcluster: west}
            exp_annotations: {summary: "Nodes in west are behind, offline or in conflict. Run `eccfg nodes`."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_nodes{subcluster="west",state="failed"}', values: 0x9 1x30}
    alert_rule_test:
      - {eval_time: 9m, alertname: EcconfigdReloadFailed}
      - eval_time: 20m
        alertname: EcconfigdReloadFailed
        exp_alerts:
          - exp_labels: {severity: critical, subcluster: west}
            exp_annotations: {summary: "Nodes in west have failed or are unhealthy. Run `eccfg nodes --failed`."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_rollouts{subcluster="west",state="stopped"}', values: 0x9 1x30}
    alert_rule_test:
      - {eval_time: 9m, alertname: EcconfigdRolloutStopped}
      - eval_time: 20m
        alertname: EcconfigdRolloutStopped
        exp_alerts:
          - exp_labels: {severity: warning, subcluster: west}
            exp_annotations: {summary: "A rollout in west has stopped. Run `eccfg rollout`."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_rollouts{subcluster="west",state="blocked"}', values: 0x9 1x30}
    alert_rule_test:
      - {eval_time: 12m, alertname: EcconfigdRolloutBlocked}
      - eval_time: 20m
        alertname: EcconfigdRolloutBlocked
        exp_alerts:
          - exp_labels: {severity: warning, subcluster: west}
            exp_annotations: {summary: "A rollout in west is blocked. Run `eccfg rollout`."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_certificate_not_after_seconds{instance="m1"}', values: 2592600x40}
      - {series: 'ecconfigd_certificate_not_after_seconds{instance="m2"}', values: 2000000x40}
      - {series: 'ecconfigd_certificate_renewal_seconds{instance="m2"}', values: 1395200x40}
    alert_rule_test:
      - {eval_time: 9m, alertname: EcconfigdCertificateEnds}
      - eval_time: 20m
        alertname: EcconfigdCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1}
            exp_annotations: {summary: "The certificate of m1 expires within 30 days. Install a new one in /var/ecconfigd/apache."}
      - eval_time: 20m
        alertname: EcconfigdCertificateRenews
        exp_alerts:
          - exp_labels: {severity: info, instance: m2}
            exp_annotations: {summary: "m2 renews its certificate within 30 days. Copies of server.crt then need an update."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_disk_free_bytes{instance="m1"}', values: 2e9x9 1e9x30}
    alert_rule_test:
      - {eval_time: 14m, alertname: EcconfigdDiskAlmostFull}
      - eval_time: 20m
        alertname: EcconfigdDiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1}
            exp_annotations: {summary: "m1 has less than 1 GiB free in /var/ecconfigd."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_proposals_committed_total{instance="m1"}', values: 1+1x40}
      - {series: 'ecconfigd_proposals_applied_total{instance="m1"}', values: 0+1x9 9x30}
    alert_rule_test:
      - {eval_time: 11m, alertname: EcconfigdLogStuck}
      - eval_time: 20m
        alertname: EcconfigdLogStuck
        exp_alerts:
          - exp_labels: {severity: critical, instance: m1}
            exp_annotations: {summary: "m1 cannot apply a committed change. Run `journalctl -u ecconfigd` on it."}
  - interval: 1m
    input_series:
      - {series: 'ecconfigd_member_status{member="m1",status="ok"}', values: 1x9}
      - {series: 'ecconfigd_member_status{member="m2",status="cut-off"}', values: 1x9}
    alert_rule_test:
      - eval_time: 2m
        alertname: EcconfigdMemberImpaired
        exp_alerts:
          - exp_labels: {severity: warning, member: m2, status: cut-off}
            exp_annotations: {summary: "m2 has the status cut-off. Run `ecconfigd members`."}
