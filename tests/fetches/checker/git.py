"""Runs git in isolation from the system's and the user's configuration."""

import os
import subprocess

_CONFIGURATION = {
    "init.defaultBranch": "boot",
    "gc.auto": "0",
    "maintenance.auto": "false",
    "advice.detachedHead": "false",
    "http.postBuffer": "100000000",
    "safe.directory": "*",
    "fastimport.unpackLimit": "0",
}


def environment(home, **extra):
    """`extra` holds additional settings, with `_` in place of `.`."""
    settings = _CONFIGURATION | {name.replace("_", "."): value for name, value in extra.items()}
    variables = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "LC_ALL": "C",
        "GIT_CONFIG_NOSYSTEM": "1",
        "GIT_TERMINAL_PROMPT": "0",
        "GIT_SSL_CAINFO": str(home / "server.crt"),
        "GIT_CONFIG_COUNT": str(len(settings)),
    }
    for number, (name, value) in enumerate(settings.items()):
        variables |= {f"GIT_CONFIG_KEY_{number}": name, f"GIT_CONFIG_VALUE_{number}": value}
    return variables


def git(home, directory, *arguments, stdin="", **settings):
    """Runs git and returns its output. Raises if it fails."""
    result = try_git(home, directory, *arguments, stdin=stdin, **settings)
    if result.returncode:
        raise RuntimeError(f"git {' '.join(arguments)}: {result.stderr}")
    return result.stdout


def try_git(home, directory, *arguments, stdin="", **settings):
    """Runs git without checking its exit status."""
    return subprocess.run(
        ["git", *arguments], cwd=directory, env=environment(home, **settings), input=stdin,
        text=True, errors="replace", capture_output=True, timeout=300, check=False)
