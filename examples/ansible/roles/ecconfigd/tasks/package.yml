- name: Verify the package's signature
  ansible.builtin.fail:
    msg: "{{ problem }}"
  vars:
    problem: "{{ ecconfigd_package_file | ecconfigd_signature_problem(ecconfigd_key_file) }}"
  when: ecconfigd_must_verify and problem | length > 0

- name: Let rpm verify it too
  when: ecconfigd_must_verify and ansible_facts.pkg_mgr != 'apt'
  block:
    - name: Copy the signing key
      ansible.builtin.copy:
        src: "{{ ecconfigd_key_file }}"
        dest: /var/cache/ecconfigd.asc
        mode: "0644"
      register: ecconfigd_key_copied

    - name: Import the signing key
      ansible.builtin.rpm_key:
        key: /var/cache/ecconfigd.asc
      when: not (ansible_check_mode and ecconfigd_key_copied is changed)

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ ecconfigd_package_file }}"
    dest: "/var/cache/ecconfigd.{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"
    mode: "0644"
  register: ecconfigd_copied

# An upgrade restarts the server, and a cluster must keep its majority. All hosts wait for each member's turn.
- name: Upgrade one member at a time
  ansible.builtin.include_tasks: upgrade.yml
  loop: "{{ ecconfigd_states.results | selectattr('members') | map(attribute='item') | select('in', ansible_play_batch) | list }}"
  loop_control:
    loop_var: ecconfigd_member
  when: not ansible_check_mode

- name: Install the package on the other hosts
  ansible.builtin.import_tasks: install.yml

- name: Predict the installation
  ansible.builtin.debug:
    msg: Would install the package and start its units.
  changed_when: true
  when: not ecconfigd_is_installed
