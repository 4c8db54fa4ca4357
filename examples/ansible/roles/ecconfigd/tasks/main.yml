- name: Install the package
  ansible.builtin.import_tasks: package.yml

- name: Set up the servers
  ansible.builtin.import_tasks: server.yml
  when: "'ecconfigd_servers' in group_names"

- name: Read the primary server's fingerprint
  ansible.builtin.command: openssl x509 -noout -fingerprint -sha256 -in /var/ecconfigd/apache/server.crt
  delegate_to: "{{ ecconfigd_primary }}"
  run_once: true
  register: ecconfigd_certificate
  changed_when: false

- name: Remember the fingerprint
  ansible.builtin.set_fact:
    ecconfigd_fingerprint: "SHA256:{{ ecconfigd_certificate.stdout.split('=')[1] }}"

- name: Join the other servers to the primary one
  ansible.builtin.import_tasks: member.yml
  when: "'ecconfigd_servers' in group_names and inventory_hostname != ecconfigd_primary"

- name: Set up the nodes
  ansible.builtin.import_tasks: node.yml
  when: "'ecconfigd_nodes' in group_names"
