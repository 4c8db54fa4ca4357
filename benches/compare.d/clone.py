"""An administrator's git clone."""


class Clone:
    def __init__(self, clients, server, directory):
        self.clients = clients
        self.directory = directory
        clients.git("clone", "--quiet", server.clone_url(), directory)

    def git(self, *args):
        return self.clients.git(*args, cwd=self.directory)

    def commit(self, files):
        """Writes {path: text}, and commits all changes."""
        for path, text in files.items():
            file = self.directory / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        self.git("add", "--all")
        self.git("commit", "--quiet", "--message=Change a file")

    def push(self):
        """Returns the elapsed seconds."""
        return self.git("push", "--quiet")
