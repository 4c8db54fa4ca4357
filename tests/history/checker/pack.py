"""Builds a push of one commit without git. See gitformat-pack(5) and gitprotocol-pack(5)."""

import hashlib
import struct
import zlib

COMMIT, TREE, BLOB = 1, 2, 3
_NAMES = {COMMIT: b"commit", TREE: b"tree", BLOB: b"blob"}
BRANCH = "refs/heads/boot"
FILE = "value"
# A second file that makes some commits too large to be stored in a log entry.
PADDING_FILE = "padding"


def commit(parent, content, seconds, padding=b""):
    """Returns the ID and the pack of a commit with one or two files."""
    blob = content.encode()
    files = [(PADDING_FILE, padding)] * bool(padding) + [(FILE, blob)]
    tree = b"".join(b"100644 %s\0" % name.encode() + bytes.fromhex(_id(BLOB, file)) for name, file in files)
    identity = b"history <history@localhost> %d +0000" % seconds
    text = b"tree %s\nparent %s\nauthor %s\ncommitter %s\n\n%s\n" % (
        _id(TREE, tree).encode(), parent.encode(), identity, identity, blob)
    return _id(COMMIT, text), _pack([(COMMIT, text), (TREE, tree), *((BLOB, file) for _, file in files)])


def push(parent, new, pack, branch=BRANCH):
    """The body of a git-receive-pack request."""
    command = f"{parent} {new} {branch}\0 report-status".encode()
    return b"%04x%s0000" % (len(command) + 4, command) + pack


def reason(response, branch=BRANCH):
    """Returns None if the branch was updated, or else the reason for the rejection."""
    lines = list(_lines(response))
    for line in lines:
        if line == f"ok {branch}":
            return None
        if line.startswith(f"ng {branch} "):
            return line.removeprefix(f"ng {branch} ")
    return f"no report: {lines}"


def _lines(response):
    while len(response) >= 4 and response[:4] != b"0000":
        length = int(response[:4], 16)
        yield response[4:length].decode(errors="replace").rstrip("\n")
        response = response[length:]


def _id(kind, content):
    return hashlib.sha1(b"%s %d\0" % (_NAMES[kind], len(content)) + content).hexdigest()


def _pack(objects):
    data = b"PACK" + struct.pack(">II", 2, len(objects))
    for kind, content in objects:
        length = len(content)
        byte, length = kind << 4 | length & 15, length >> 4
        while length:
            data += bytes([byte | 0x80])
            byte, length = length & 0x7F, length >> 7
        data += bytes([byte]) + zlib.compress(content)
    return data + hashlib.sha1(data).digest()
