"""Builds git and Subversion repositories with the same history."""

import shutil
import subprocess
import time
from pathlib import Path

import content

EPOCH = 1_700_000_000


def git(repository, scale, branch="boot"):
    """Creates a bare repository and packs it with `git gc`."""
    subprocess.run(["git", "init", "--quiet", "--bare", f"--initial-branch={branch}", repository], check=True)
    stream = b"".join(_git_stream(scale, branch))
    subprocess.run(["git", "-C", repository, "fast-import", "--quiet"], input=stream, check=True)
    subprocess.run(["git", "-C", repository, "gc", "--quiet"], check=True)


def _git_stream(scale, branch):
    for number, changed in enumerate(content.revisions(scale), 1):
        message = f"Revision {number}".encode()
        yield f"commit refs/heads/{branch}\nmark :{number}\n".encode()
        yield f"committer bench <bench@localhost> {EPOCH + 60 * number} +0000\n".encode()
        yield b"data %d\n%s\n" % (len(message), message)
        for path, data in changed.items():
            yield f"M 100644 inline {path}\ndata {len(data)}\n".encode() + data + b"\n"


def svn(repository, scale, scratch, branch="boot"):
    """Creates a Subversion repository with one revision per git commit. It is built in `scratch`, which should
    be a tmpfs, because Subversion syncs many times per revision."""
    temporary = Path(scratch, "svn")
    subprocess.run(["svnadmin", "create", temporary], check=True)
    stream = b"".join(_svn_dump(scale, branch))
    load = ["svnadmin", "load", "--quiet", "--no-flush-to-disk", "--memory-cache-size=64", temporary]
    subprocess.run(load, input=stream, check=True)
    subprocess.run(["svnadmin", "pack", "--quiet", temporary], check=True)
    shutil.move(temporary, repository)


def _svn_dump(scale, branch):
    yield b"SVN-fs-dump-format-version: 2\n\n"
    known = set()
    for number, changed in enumerate(content.revisions(scale), 1):
        date = time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime(EPOCH + 60 * number)).encode()
        properties = b"K 10\nsvn:author\nV 5\nbench\nK 8\nsvn:date\nV 27\n%s\n" % date
        properties += b"K 7\nsvn:log\nV 8\nRevision\nPROPS-END\n"
        yield b"Revision-number: %d\nProp-content-length: %d\nContent-length: %d\n\n%s\n" % (
            number, len(properties), len(properties), properties)
        for path, data in changed.items():
            path = f"{branch}/{path}"
            for parent in reversed(Path(path).parents[:-1]):
                if parent not in known:
                    known.add(parent)
                    yield f"Node-path: {parent}\nNode-kind: dir\nNode-action: add\n\n\n".encode()
            action = "change" if path in known else "add"
            known.add(path)
            yield f"Node-path: {path}\nNode-kind: file\nNode-action: {action}\n".encode()
            yield b"Text-content-length: %d\nContent-length: %d\n\n%s\n\n" % (len(data), len(data), data)
