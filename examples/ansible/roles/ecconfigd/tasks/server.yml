- name: Set the administrator's password before the first start
  ansible.builtin.command:
    cmd: "{{ ecconfigd_program }} passwd admin"
    stdin: "{{ ecconfigd_admin_password }}"
    creates: /var/ecconfigd/accounts
  no_log: true
  when: inventory_hostname == ecconfigd_primary

- name: Start the server
  ansible.builtin.systemd:
    name: ecconfigd
    enabled: true
    state: started
  when: ecconfigd_is_installed

- name: Wait until the server responds
  ansible.builtin.command: "{{ ecconfigd_program }} ping"
  register: ecconfigd_ping
  until: ecconfigd_ping.rc == 0
  retries: 30
  delay: 1
  changed_when: false
  when: not ansible_check_mode
