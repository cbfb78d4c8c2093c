"""The commits of the releases, oldest first."""

RELEASES = ("2e66ae2", "38c7d23", "4149a9c1", "fcdf6e9e", "96e2b87a", "c250e0f8")


def since(release):
    """Return a release and all later ones."""
    return RELEASES[RELEASES.index(release) :]
