- name: Install the .deb
  ansible.builtin.apt:
    deb: /var/cache/ecconfigd.deb
  register: ecconfigd_apt
  when: ansible_facts.pkg_mgr == 'apt' and ecconfigd_is_copied

- name: Install the .rpm
  ansible.builtin.yum:
    name: /var/cache/ecconfigd.rpm
    disable_gpg_check: "{{ not ecconfigd_must_verify }}"
  register: ecconfigd_yum
  when: ansible_facts.pkg_mgr != 'apt' and ecconfigd_is_copied
