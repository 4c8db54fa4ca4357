ecconfigd_program: /opt/msys/ecelerity/sbin/ecconfigd
ecconfigd_eccfg: /opt/msys/ecelerity/bin/eccfg
# Secrets go through standard input, because Ansible puts `environment` on a command line.
ecconfigd_as_admin: "{{ ecconfigd_eccfg }} --username admin --password-file /dev/stdin"
ecconfigd_primary_address: "{{ hostvars[ecconfigd_primary].ecconfigd_address | default(ecconfigd_primary) }}"
ecconfigd_state_of: "{{ dict(groups['ecconfigd_servers'] | zip(ecconfigd_states.results)) }}"
ecconfigd_own_state: "{{ ecconfigd_state_of[inventory_hostname] }}"
# Both must list the other, which is not yet the case after an interrupted join.
ecconfigd_is_member: >-
  {{ ecconfigd_own_state.key in ecconfigd_primary_state.members | map(attribute='key')
  and ecconfigd_primary_state.key in ecconfigd_own_state.members | map(attribute='key') }}
ecconfigd_package: "{{ ecconfigd_deb if ansible_facts.pkg_mgr == 'apt' else ecconfigd_rpm }}"
# Absolute paths, so that the file that is verified is the one that is copied.
ecconfigd_package_file: "{{ lookup('first_found', ecconfigd_package, errors='ignore') or ecconfigd_package }}"
ecconfigd_key_file: "{{ ecconfigd_signing_key and lookup('first_found', ecconfigd_signing_key, errors='ignore') }}"
# The filter `bool` would turn a misspelled "true" into false.
ecconfigd_must_verify: "{{ ecconfigd_verify_signature | string | lower not in ['false', 'no'] }}"
# With --check, the package and its units may be missing.
ecconfigd_is_copied: "{{ not (ansible_check_mode and ecconfigd_copied is changed) }}"
ecconfigd_is_installed: "{{ not (ansible_check_mode and [ecconfigd_copied, ecconfigd_apt, ecconfigd_yum] | select('changed') | list) }}"
# In seconds.
ecconfigd_upgrade_timeout: 120
