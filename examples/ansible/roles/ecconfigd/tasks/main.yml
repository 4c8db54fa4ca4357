- name: Check the site before changing anything
  ansible.builtin.import_tasks: site.yml
  run_once: true

- name: Install the package
  ansible.builtin.import_tasks: package.yml

- name: Set up the servers
  ansible.builtin.import_tasks: server.yml
  when: "'ecconfigd_servers' in group_names"

# A new server has only just created it.
- name: Read the primary server's key
  ecconfigd_state:
  delegate_to: "{{ ecconfigd_primary }}"
  run_once: true
  register: ecconfigd_primary_state

- name: Join the other servers to the primary one
  ansible.builtin.import_tasks: member.yml
  when: "'ecconfigd_servers' in group_names and inventory_hostname != ecconfigd_primary"

- name: Set up the nodes
  ansible.builtin.import_tasks: node.yml
  when: "'ecconfigd_nodes' in group_names"
