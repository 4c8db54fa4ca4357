"""The servers under test. Each has the same content and its own port."""
