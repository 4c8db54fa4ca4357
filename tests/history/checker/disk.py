"""A file system that can be filled."""

import os
import subprocess

# A tmpfs uses only as much memory as it needs.
SIZE = "16g"


class Disk:
    """A tmpfs, which disappears with the namespaces."""

    def __init__(self, path):
        self.path = path
        self.is_full = False
        # Whether another program takes all space that becomes free.
        self.has_hog = False
        path.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"mode=755,size={SIZE}", "tmpfs", path], check=True)

    def fill(self):
        """Shrinks the file system to its used size. This fails if a program has just written more, so it retries."""
        self.is_full = True
        for _ in range(100):
            usage = os.statvfs(self.path)
            if not usage.f_bfree or self._resize((usage.f_blocks - usage.f_bfree) * usage.f_frsize):
                return
        raise RuntimeError(f"cannot fill {self.path}")

    def free(self):
        self.is_full = False
        self.has_hog = False
        self._resize(SIZE)

    def _resize(self, size):
        args = ["mount", "-o", f"remount,size={size}", self.path]
        return subprocess.run(args, capture_output=True).returncode == 0
