ecconfigd_program: /opt/msys/ecelerity/sbin/ecconfigd
ecconfigd_eccfg: /opt/msys/ecelerity/bin/eccfg
# Secrets go through standard input, because Ansible puts `environment` on a command line.
ecconfigd_as_admin: "{{ ecconfigd_eccfg }} --username admin --password-file /dev/stdin"
ecconfigd_primary_address: "{{ hostvars[ecconfigd_primary].ecconfigd_address | default(ecconfigd_primary) }}"
