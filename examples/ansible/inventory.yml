all:
  vars:
    ecconfigd_deb: packages/ecconfigd.deb
    ecconfigd_rpm: packages/ecconfigd.rpm
    ecconfigd_signing_key: signing-key.asc
    # Create it with `ansible-vault encrypt_string`.
    ecconfigd_admin_password: "{{ vault_admin_password }}"
  children:
    ecconfigd_servers:
      hosts:
        cm1:
        cm2:
        cm3:
    ecconfigd_nodes:
      hosts:
        mta1:
        mta2:
          ecconfigd_subcluster: west
