# Alert rules for Prometheus: name this file in rule_files. See /usr/share/doc/ecconfigd/monitoring.md.
groups:
  - name: ecconfigd
    rules:
      - alert: EcconfigdNoLeader
        expr: ecconfigd_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader, so nothing can be changed there. Run ecconfigd members."
      - alert: EcconfigdMemberDown
        expr: min by (job, member) (ecconfigd_member_up) == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} does not answer another member. Run systemctl status ecconfigd there."
      - alert: EcconfigdMemberBehind
        expr: max by (job, member) (ecconfigd_member_behind_entries) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} lacks changes. Read its journal."
      - alert: EcconfigdNodesBehind
        expr: max by (job, subcluster) (ecconfigd_nodes{state=~"behind|offline|unconfirmed"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nodes of {{ $labels.subcluster }} are behind, offline or unconfirmed. Run eccfg nodes."
      - alert: EcconfigdReloadFailed
        # A failed node also counts in global, which matters only for nodes that have nothing else.
        expr: >-
          max by (job, subcluster) (ecconfigd_nodes{state="failed",subcluster!="global"}) > 0
          or on (job) max by (job, subcluster) (ecconfigd_nodes{state="failed"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "An update or a reload has failed on nodes of {{ $labels.subcluster }}. Run eccfg nodes --failed."
      - alert: EcconfigdRolloutStopped
        expr: max by (job, subcluster) (ecconfigd_rollouts{state="stopped"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "The newest revision of {{ $labels.subcluster }} has stopped. Run eccfg rollout."
      - alert: EcconfigdCertificateEnds
        expr: ecconfigd_certificate_not_after_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within 14 days. Put a new one into /var/ecconfigd/apache."
      - alert: EcconfigdDiskAlmostFull
        expr: ecconfigd_disk_free_bytes < 2 ^ 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GiB left below /var/ecconfigd."
      - alert: EcconfigdLogStuck
        expr: ecconfigd_proposals_committed_total > ecconfigd_proposals_applied_total and changes(ecconfigd_proposals_applied_total[3m]) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot apply a committed change. Its journal says why."
