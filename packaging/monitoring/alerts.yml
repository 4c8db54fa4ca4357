# Prometheus alerting rules. Add this file to rule_files. See /usr/share/doc/ecconfigd/monitoring.md.
groups:
  - name: ecconfigd
    rules:
      - alert: EcconfigdNoLeader
        expr: ecconfigd_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader: commits fail; mail is not affected. Run `ecconfigd members`."
      - alert: EcconfigdMemberDown
        expr: min by (job, member) (ecconfigd_member_up) == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is unreachable from another member. Run `systemctl status ecconfigd` on it."
      - alert: EcconfigdMemberImpaired
        expr: max by (job, member, status) (ecconfigd_member_status{status!~"ok|unreachable|no-leader"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} has the status {{ $labels.status }}. Run `ecconfigd members`."
      - alert: EcconfigdMemberBehind
        expr: max by (job, member) (ecconfigd_member_behind_entries) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is lagging behind the leader. Run `journalctl -u ecconfigd` on it."
      - alert: EcconfigdNodesBehind
        expr: max by (job, subcluster) (ecconfigd_nodes{state=~"behind|offline|conflict"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nodes in {{ $labels.subcluster }} are behind, offline or in conflict. Run `eccfg nodes`."
      - alert: EcconfigdReloadFailed
        expr: max by (job, subcluster) (ecconfigd_nodes{state=~"failed|unhealthy"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Nodes in {{ $labels.subcluster }} have failed or are unhealthy. Run `eccfg nodes --failed`."
      - alert: EcconfigdRolloutStopped
        expr: max by (job, subcluster) (ecconfigd_rollouts{state="stopped"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "A rollout in {{ $labels.subcluster }} has stopped. Run `eccfg rollout`."
      - alert: EcconfigdRolloutBlocked
        expr: max by (job, subcluster) (ecconfigd_rollouts{state="blocked"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A rollout in {{ $labels.subcluster }} is blocked. Run `eccfg rollout`."
      - alert: EcconfigdCertificateEnds
        expr: ecconfigd_certificate_not_after_seconds - time() < 30 * 86400 unless ecconfigd_certificate_renewal_seconds > time() - 3600
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 30 days. Install a new one in /var/ecconfigd/apache."
      - alert: EcconfigdCertificateRenews
        expr: ecconfigd_certificate_renewal_seconds - time() < 30 * 86400
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} renews its certificate within 30 days. Copies of server.crt then need an update."
      - alert: EcconfigdDiskAlmostFull
        expr: ecconfigd_disk_free_bytes < 2 ^ 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GiB free in /var/ecconfigd."
      - alert: EcconfigdLogStuck
        expr: ecconfigd_proposals_committed_total > ecconfigd_proposals_applied_total and changes(ecconfigd_proposals_applied_total[3m]) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot apply a committed change. Run `journalctl -u ecconfigd` on it."
