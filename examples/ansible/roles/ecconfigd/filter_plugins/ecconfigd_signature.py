"""Verifies a package on the control machine, because apt checks no signature when it installs a file."""

import hashlib
import shutil
import subprocess
import tempfile
from pathlib import Path

SKIP = "hint: to install your own unsigned build, run again with `--extra-vars ecconfigd_verify_signature=false`"
DOWNLOAD = "hint: download the package, SHA256SUMS and SHA256SUMS.asc of one release into the same directory"
SET_KEY = "hint: set ecconfigd_signing_key to the file with the publisher's public key (see docs/install.md)"


def problem(package, key):
    """Returns the lines of an error message, or an empty list."""
    if not Path(package).is_file():
        return [f"error: {package} does not exist", DOWNLOAD]
    sums = Path(package).with_name("SHA256SUMS")
    signature = sums.with_suffix(".asc")
    if not key:
        return ["error: ecconfigd_signing_key is not set, or its file does not exist", SET_KEY, SKIP]
    for path in sums, signature:
        if not path.is_file():
            return [f"error: {package} is not signed", f"  {path} does not exist", DOWNLOAD, SKIP]
    if not shutil.which("gpg"):
        return ["error: gpg is not installed", "hint: install GnuPG on the control machine"]

    checksums = sums.read_bytes()
    # An empty home directory, so that no other key is trusted.
    with tempfile.TemporaryDirectory() as home:
        gpg = ["gpg", "--homedir", home, "--batch", "--quiet", "--no-autostart", "--trust-model=always"]
        imported = subprocess.run([*gpg, "--import", key], capture_output=True)
        verified = subprocess.run([*gpg, "--status-fd=1", "--verify", signature, "-"], input=checksums, capture_output=True)
    # The exit code is 0 even if the key has expired or is revoked.
    if verified.returncode != 0 or b"\n[GNUPG:] GOODSIG " not in verified.stdout:
        details = ["  " + line for line in (imported.stderr + verified.stderr).decode(errors="replace").splitlines()]
        return [f"error: {sums} has no valid signature from {key}", *details, DOWNLOAD, SET_KEY]
    # Names do not count, so that the package can be renamed.
    if hashlib.sha256(Path(package).read_bytes()).hexdigest().encode() not in checksums.split():
        return [f"error: {package} does not match the signed checksums", DOWNLOAD]
    return []


class FilterModule:
    def filters(self):
        return {"ecconfigd_signature_problem": problem}
