"""Pushes that are prepared in advance, so that only sending them is measured."""

import subprocess


def pushes(clients, url, directory, count):
    """Writes request bodies to files. Each push changes one file on top of the previous push."""
    clients.git("clone", "--quiet", url, directory / "clone")
    return [_push(clients, directory, number) for number in range(count)]


def _push(clients, directory, number):
    clone = directory / "clone"
    files = sorted(clone.glob("node*/*/*.conf"))
    with open(files[number * 7 % len(files)], "a") as out:
        out.write("# changed\n")
    clients.git("commit", "--quiet", "--all", "--message=Change a file", cwd=clone)
    old, new = (clients.id(name, clone) for name in ("HEAD~1", "HEAD"))
    pack = subprocess.run(
        ["git", "-C", clone, "pack-objects", "--quiet", "--revs", "--stdout"], input=f"{new}\n^{old}\n".encode(),
        env=clients.environment, capture_output=True, check=True).stdout
    command = f"{old} {new} refs/heads/boot\0report-status".encode()
    body = directory / f"{number}.push"
    body.write_bytes(b"%04x%s0000%s" % (len(command) + 4, command, pack))
    return body
