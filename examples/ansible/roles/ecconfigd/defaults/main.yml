# Required: ecconfigd_deb or ecconfigd_rpm, the package on the control machine, and ecconfigd_admin_password.

# The file with the public key that signed the release. SHA256SUMS and SHA256SUMS.asc must be next to the package.
ecconfigd_signing_key: ""
# Set it to false only for a package that you have built yourself.
ecconfigd_verify_signature: true

# The server whose configuration the others get when they join. In an existing cluster, any member will do.
ecconfigd_primary: "{{ groups['ecconfigd_servers'][0] }}"

# The subcluster of a node. It is created from the templates if it is missing.
ecconfigd_subcluster: default

# Set ecconfigd_address on a server that the other hosts do not reach by its name in the inventory.
