- name: Upgrade the member
  ansible.builtin.import_tasks: install.yml
  when: inventory_hostname == ecconfigd_member

# The installation succeeds even if the server fails to start. The exit code is no use, because it covers all members.
- name: Wait until the member is healthy
  ansible.builtin.command: "{{ ecconfigd_program }} members --format json"
  when: inventory_hostname == ecconfigd_member
  register: ecconfigd_upgraded
  until: ecconfigd_upgraded.stdout | ecconfigd_is_healthy(ecconfigd_own_state.key)
  retries: "{{ ecconfigd_upgrade_timeout | int // 2 }}"
  delay: 2
  failed_when: not ecconfigd_upgraded.stdout | ecconfigd_is_healthy(ecconfigd_own_state.key)
  changed_when: false
