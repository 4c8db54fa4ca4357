# Delegation also reaches the hosts that --limit excludes.
- name: Read the state of every server
  ecconfigd_state:
  delegate_to: "{{ item }}"
  loop: "{{ groups['ecconfigd_servers'] }}"
  register: ecconfigd_states
  # The next task reports these errors. Without ignore_errors, an unreachable host ends the play with exit code 0.
  ignore_unreachable: true
  ignore_errors: true

- name: Stop if the servers disagree about their cluster
  ansible.builtin.fail:
    msg: "{{ problem }}"
  vars:
    problem: "{{ ecconfigd_state_of | ecconfigd_problem(ecconfigd_primary, ecconfigd_primary_address, ansible_play_hosts) }}"
  when: problem | length > 0

# If all servers were reinstalled, only the nodes show that the site is not new.
- name: Check that the site is new
  when: not ecconfigd_state_of[ecconfigd_primary].has_data
  block:
    - name: Look for working copies
      ansible.builtin.stat:
        path: /opt/msys/ecelerity/etc/conf/.git
      delegate_to: "{{ item }}"
      loop: "{{ groups['ecconfigd_nodes'] | default([]) }}"
      register: ecconfigd_copies
      ignore_unreachable: true
      ignore_errors: true

    - name: Stop if a node may belong to an earlier site
      ansible.builtin.fail:
        msg:
          - "error: no server has any data, but {{ item.item }} {{ 'already has a working copy' if 'stat' in item else 'is unreachable and may have a working copy' }}"
          - "hint: if the servers were reinstalled, restore a backup on {{ ecconfigd_primary }} (see docs/backup.md)"
          - "hint: to create a new site from the templates, remove {{ item.item }} from the inventory"
      loop: "{{ ecconfigd_copies.results }}"
      loop_control:
        label: "{{ item.item }}"
      when: "'stat' not in item or item.stat.exists"
