"""A CA and the certificates that the TLS tests need."""

import functools
import ssl
import subprocess
import tempfile
from pathlib import Path

from processes import MEMBER_BIN

HOSTS = "localhost,quorate.example.com,127.0.0.1"


@functools.cache
def directory():
    """Creates NAME.crt, NAME.key and NAME.pem (both in one file), with NAME as the common name."""
    path = Path(tempfile.mkdtemp())
    names = ("server", "proxy", "root")
    subprocess.run([MEMBER_BIN, "certificates", path, *(f"{name}={HOSTS}" for name in names)], check=True)
    for name in names:
        (path / f"{name}.pem").write_text((path / f"{name}.crt").read_text() + (path / f"{name}.key").read_text())
    return path


def server_flags(prefix=""):
    """Returns the member's flags for its client port, or with the prefix "peer-" for its peer port."""
    return [f"--{prefix}cert-file={directory()}/server.crt", f"--{prefix}key-file={directory()}/server.key"]


def client_context():
    context = ssl.create_default_context(cafile=directory() / "ca.crt")
    context.set_alpn_protocols(["h2"])
    return context
