# Required: ecconfigd_deb or ecconfigd_rpm, the package on the control machine, and ecconfigd_admin_password.

# The server whose configuration the others get when they join. In an existing cluster, any member will do.
ecconfigd_primary: "{{ groups['ecconfigd_servers'][0] }}"

# The subcluster of a node. It is created from the templates if it is missing.
ecconfigd_subcluster: default

# Set ecconfigd_address on a server that the other hosts do not reach by its name in the inventory.
