- name: Copy the package
  ansible.builtin.copy:
    src: "{{ ecconfigd_deb if ansible_facts.pkg_mgr == 'apt' else ecconfigd_rpm }}"
    dest: "/var/cache/ecconfigd.{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"
    mode: "0644"
  register: ecconfigd_copied

# An upgrade restarts the server, and a cluster must keep its majority.
- name: Install the .deb
  ansible.builtin.apt:
    deb: /var/cache/ecconfigd.deb
  throttle: 1
  register: ecconfigd_apt
  when: ansible_facts.pkg_mgr == 'apt' and ecconfigd_is_copied

- name: Install the .rpm
  ansible.builtin.yum:
    name: /var/cache/ecconfigd.rpm
    # The package is not signed.
    disable_gpg_check: true
  throttle: 1
  register: ecconfigd_yum
  when: ansible_facts.pkg_mgr != 'apt' and ecconfigd_is_copied

- name: Predict the installation
  ansible.builtin.debug:
    msg: Would install the package and start its units.
  changed_when: true
  when: not ecconfigd_is_installed
