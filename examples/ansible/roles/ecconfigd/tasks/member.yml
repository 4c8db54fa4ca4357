- name: Add the server to the cluster
  when: not ecconfigd_is_member
  block:
    # Only adds lines, because the file also lists Momentum's nodes.
    - name: List it and the primary server in global/msgc_server.conf
      ansible.builtin.shell:
        cmd: |
          set -euo pipefail
          IFS= read -r ECCFG_PASSWORD
          export ECCFG_PASSWORD ECCFG_USERNAME=admin
          work=$(mktemp -d)
          trap 'rm -rf "$work"' EXIT
          {{ ecconfigd_eccfg }} checkout --server localhost global "$work/global" >&2
          cd "$work/global"
          sed -i '/^ *localhost = "127.0.0.1"$/d' msgc_server.conf
          add() { grep -q "^[[:space:]]*$1 *=" msgc_server.conf || sed -i "/^[^#]*peers *= *\[/a\\    $1 = \"$2\"" msgc_server.conf; }
          {% for host in [inventory_hostname, ecconfigd_primary] %}
          add {{ ecconfigd_state_of[host].name | quote }} {{ hostvars[host].ecconfigd_address | default(host) | quote }}
          {% endfor %}
          {{ ecconfigd_eccfg }} commit --format json --message {{ ('Add the server ' ~ inventory_hostname) | quote }}
        stdin: "{{ ecconfigd_admin_password }}"
        executable: /bin/bash
      delegate_to: "{{ ecconfigd_primary }}"
      throttle: 1
      no_log: true
      register: ecconfigd_listed
      changed_when: ecconfigd_listed.rc == 0 and (ecconfigd_listed.stdout | from_json).changed

    - name: Join the cluster
      ansible.builtin.command:
        cmd: >-
          {{ ecconfigd_as_admin }} join --if-missing --format json
          --fingerprint {{ ecconfigd_primary_state.key }} {{ ecconfigd_primary_address }}
        stdin: "{{ ecconfigd_admin_password }}"
      throttle: 1
      no_log: true
      register: ecconfigd_joined
      changed_when: ecconfigd_joined.rc == 0 and (ecconfigd_joined.stdout | from_json).changed

    - name: Restart the server as a member
      ansible.builtin.systemd:
        name: ecconfigd
        state: restarted

    - name: Wait until it is a voting member
      ansible.builtin.command: "{{ ecconfigd_program }} members --format json"
      register: ecconfigd_members_now
      until: >-
        ecconfigd_members_now.rc == 0 and (ecconfigd_members_now.stdout | from_json).members
        | selectattr('name', 'equalto', ecconfigd_own_state.name) | rejectattr('role', 'equalto', 'learner') | list | length > 0
      retries: 60
      delay: 2
      changed_when: false
  rescue:
    - name: Show the error that no_log has hidden
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default('') or ansible_failed_result.msg }}"
