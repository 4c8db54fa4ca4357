# Keys for signing packages, which last as long as the test.

GNUPGHOME=$(mktemp -d -p "$WORK")
export GNUPGHOME

# Writes the public key to $WORK/NAME.asc. The key has a subkey for signing, which packaging/sign must not use.
create_key() { # NAME [ALGORITHM]
    local gpg=(gpg --quiet --batch --passphrase '')
    "${gpg[@]}" --quick-generate-key "$1" "${2:-rsa2048}" sign
    "${gpg[@]}" --quick-add-key "$(fingerprint_of "$1")" rsa2048 sign
    gpg --armor --export "$1" >"$WORK/$1.asc"
}

fingerprint_of() { # NAME
    gpg --quiet --list-keys --with-colons "$1" | awk -F : '$1 == "fpr" && !count++ { print $10 }'
}
