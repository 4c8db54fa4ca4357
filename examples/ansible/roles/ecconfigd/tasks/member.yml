- name: Predict the join
  ansible.builtin.debug:
    msg: Would join {{ inventory_hostname }} to the cluster of {{ ecconfigd_primary }}.
  changed_when: true
  when: not ecconfigd_is_member and ansible_check_mode

- name: Add the server to the cluster
  when: not ecconfigd_is_member and not ansible_check_mode
  block:
    - name: List it and the primary server in global/msgc_server.conf
      ecconfigd_peers:
        peers: "{{ {ecconfigd_own_state.name: address, ecconfigd_primary_state.name: ecconfigd_primary_address} }}"
        password: "{{ ecconfigd_admin_password }}"
      vars:
        address: "{{ hostvars[inventory_hostname].ecconfigd_address | default(inventory_hostname) }}"
      delegate_to: "{{ ecconfigd_primary }}"
      throttle: 1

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

    # It may never vote, because a cluster keeps an odd number of voters.
    - name: Wait until it is a healthy member
      ansible.builtin.command: "{{ ecconfigd_program }} members --format json"
      register: ecconfigd_members_now
      until: >-
        ecconfigd_members_now.rc == 0 and (ecconfigd_members_now.stdout | from_json).members
        | selectattr('name', 'equalto', ecconfigd_own_state.name) | list | length > 0
      retries: 60
      delay: 2
      changed_when: false
  rescue:
    - name: Show the error that no_log has hidden
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default('') or ansible_failed_result.msg or ansible_failed_result.stdout }}"
