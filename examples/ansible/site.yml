# ansible-playbook --inventory inventory.yml --ask-vault-pass site.yml
- name: Install ecconfigd's servers and nodes
  hosts: ecconfigd_servers:ecconfigd_nodes
  become: true
  any_errors_fatal: true
  roles:
    - ecconfigd
