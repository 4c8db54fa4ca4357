- name: Check whether the node has a working copy
  ansible.builtin.stat:
    path: /opt/msys/ecelerity/etc/conf/.git
  register: ecconfigd_working_copy

- name: Predict the bootstrap
  ansible.builtin.debug:
    msg: Would add {{ inventory_hostname }} to subcluster {{ ecconfigd_subcluster }}.
  changed_when: true
  when: not ecconfigd_working_copy.stat.exists and ansible_check_mode

- name: Add the node
  when: not ecconfigd_working_copy.stat.exists and not ansible_check_mode
  block:
    - name: Create its subcluster
      ansible.builtin.command:
        cmd: >-
          {{ ecconfigd_as_admin }} subcluster create --server localhost --if-missing --format json
          {{ ecconfigd_subcluster }}
        stdin: "{{ ecconfigd_admin_password }}"
      delegate_to: "{{ ecconfigd_primary }}"
      throttle: 1
      no_log: true
      register: ecconfigd_created
      changed_when: ecconfigd_created.rc == 0 and (ecconfigd_created.stdout | from_json).changed

    - name: Create a token for the node
      ansible.builtin.command: >-
        {{ ecconfigd_program }} token --format json --expires 10m
        --node {{ ansible_facts.hostname }} --subcluster {{ ecconfigd_subcluster }}
      delegate_to: "{{ ecconfigd_primary }}"
      throttle: 1
      no_log: true
      register: ecconfigd_token
      changed_when: true

    - name: Bootstrap the node
      ansible.builtin.command:
        cmd: >-
          {{ ecconfigd_eccfg }} bootstrap --if-missing --format json --token -
          --node-name {{ ansible_facts.hostname }} --clustername {{ ecconfigd_subcluster }}
          --fingerprint {{ ecconfigd_primary_state.key }} {{ ecconfigd_primary_address }}
        stdin: "{{ (ecconfigd_token.stdout | from_json).token }}"
      no_log: true
      register: ecconfigd_bootstrapped
      changed_when: ecconfigd_bootstrapped.rc == 0 and (ecconfigd_bootstrapped.stdout | from_json).changed
  rescue:
    - name: Show the error that no_log has hidden
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default('') or ansible_failed_result.msg }}"

- name: Check that the node can read from its servers
  ansible.builtin.command: "{{ ecconfigd_eccfg }} subcluster clusters"
  when: ecconfigd_working_copy.stat.exists and ecconfigd_is_installed
  check_mode: false
  changed_when: false

- name: Keep the node up to date
  ansible.builtin.systemd:
    name: "{{ item }}"
    enabled: true
    state: started
  when: ecconfigd_is_installed
  loop:
    - eccfg-watch.service
    - eccfg-put-running.timer
