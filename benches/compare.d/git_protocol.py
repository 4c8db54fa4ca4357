"""Requests to git-upload-pack, in version 2 of git's protocol."""

HEADERS = {"Git-Protocol": "version=2", "Content-Type": "application/x-git-upload-pack-request"}


def request(command, *arguments):
    return _packets(f"command={command}", "object-format=sha1") + b"0001" + _packets(*arguments) + b"0000"


def _packets(*lines):
    return b"".join(b"%04x%s\n" % (len(line) + 5, line.encode()) for line in lines)
