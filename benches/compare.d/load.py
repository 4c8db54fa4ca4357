"""Runs the load generator in benches/load."""

import json
import subprocess


class Load:
    def __init__(self, program):
        self.program = program

    def command(self, server, count, *args):
        command = [self.program, "--certificates", server.certificates, "--url", server.url, "--count", count]
        if account := getattr(server, "account", None):
            command += ["--account", account]
        return [str(word) for word in [*command, *args]]

    def run(self, server, count, *args):
        done = subprocess.run(self.command(server, count, *args), capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"{' '.join(map(str, args))} at {server.name}: {done.stderr.strip()}")
        return json.loads(done.stdout.splitlines()[-1])
