- name: Check whether the node has a working copy
  ansible.builtin.stat:
    path: /opt/msys/ecelerity/etc/conf/.git
  register: ecconfigd_working_copy

- name: Read the node's name from cluster.boot
  ansible.builtin.command:
    argv: [sed, -n, 's/^\s*node_name\s*=//p', /opt/msys/ecelerity/etc/cluster.boot]
  register: ecconfigd_configured_name
  check_mode: false
  failed_when: false
  changed_when: false

- name: Determine the node's name
  ansible.builtin.set_fact:
    ecconfigd_node: "{{ (ecconfigd_configured_name.stdout_lines or ['']) | last | trim or ansible_facts.hostname }}"

- name: Predict the bootstrap
  ansible.builtin.debug:
    msg: Would add {{ inventory_hostname }} to subcluster {{ ecconfigd_subcluster }}.
  changed_when: true
  when: not ecconfigd_working_copy.stat.exists and ansible_check_mode

- name: Add the node
  when: not ecconfigd_working_copy.stat.exists and not ansible_check_mode
  block:
    - name: List the nodes that have a key
      ansible.builtin.command:
        cmd: "{{ ecconfigd_as_admin }} nodes keys --server localhost --format json"
        stdin: "{{ ecconfigd_admin_password }}"
      delegate_to: "{{ ecconfigd_primary }}"
      throttle: 1
      no_log: true
      register: ecconfigd_node_keys
      # The exit code is also 1 if a node has no key.
      failed_when: not ecconfigd_node_keys.stdout.startswith('[')
      changed_when: false

    # The bootstrap would revoke the other node's key.
    - name: Stop if another node has the same name
      ansible.builtin.fail:
        msg:
          - "error: cannot add {{ inventory_hostname }}, because another node is named {{ ecconfigd_node }}"
          - "hint: to choose another name, set node_name and cluster_name in its /opt/msys/ecelerity/etc/cluster.boot"
          - "hint: if it replaces that node, run `{{ ecconfigd_eccfg }} --username admin nodes revoke {{ ecconfigd_node }}` on {{ ecconfigd_primary }}"
      vars:
        registered: "{{ ecconfigd_node_keys.stdout | from_json | selectattr('registered') | map(attribute='node') | list }}"
        in_play: >-
          {{ ansible_play_hosts_all | difference([inventory_hostname]) | map('extract', hostvars, 'ecconfigd_node')
          | select('defined') | list }}
      when: ecconfigd_node | lower in (registered + in_play) | map('lower')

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
        --node {{ ecconfigd_node | quote }} --subcluster {{ ecconfigd_subcluster }}
      delegate_to: "{{ ecconfigd_primary }}"
      throttle: 1
      no_log: true
      register: ecconfigd_token
      changed_when: true

    - name: Bootstrap the node
      ansible.builtin.command:
        cmd: >-
          {{ ecconfigd_eccfg }} bootstrap --if-missing --format json --token -
          --node-name {{ ecconfigd_node | quote }} --clustername {{ ecconfigd_subcluster }}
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

- name: Check the node's subcluster
  when: ecconfigd_working_copy.stat.exists and ecconfigd_is_installed
  block:
    - name: Read it from the working copy
      ansible.builtin.command: "{{ ecconfigd_eccfg }} info --format json"
      register: ecconfigd_info
      check_mode: false
      changed_when: false

    # A move replaces the mail server's whole configuration, which a forgotten variable must not cause.
    - name: Stop if it differs from the inventory
      ansible.builtin.fail:
        msg:
          - "error: {{ inventory_hostname }} is in subcluster {{ actual }}, not {{ ecconfigd_subcluster }}"
          - "hint: to keep it there, set `ecconfigd_subcluster: {{ actual }}` in the inventory"
          - "hint: to move it, see `{{ ecconfigd_eccfg }} help bootstrap`"
      vars:
        actual: "{{ (ecconfigd_info.stdout | from_json).subcluster }}"
      when: actual != ecconfigd_subcluster | string

- name: Keep the node up to date
  ansible.builtin.systemd:
    name: "{{ item }}"
    enabled: true
    state: started
  when: ecconfigd_is_installed
  loop:
    - eccfg-watch.service
    - eccfg-put-running.timer

- name: Turn off the timer that the watch replaces
  ansible.builtin.systemd:
    name: eccfg-pull.timer
    enabled: false
    state: stopped
  when: ecconfigd_is_installed
