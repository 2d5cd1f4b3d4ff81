"""A CA and the certificates that the TLS tests need."""

import functools
import ssl
import subprocess
import tempfile
from pathlib import Path

NAMES = "subjectAltName=DNS:localhost,DNS:quorate.example.com,IP:127.0.0.1"


@functools.cache
def directory():
    """Creates NAME.crt, NAME.key and NAME.pem (both in one file), with NAME as the common name."""
    path = Path(tempfile.mkdtemp())
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE", "-addext", NAMES]
    for name in ("ca", "server", "proxy", "root"):
        command = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        command += ["-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt"]
        subprocess.run(command + ([] if name == "ca" else signed), cwd=path, check=True, capture_output=True)
        (path / f"{name}.pem").write_text((path / f"{name}.crt").read_text() + (path / f"{name}.key").read_text())
    return path


def server_flags(prefix=""):
    """Returns the member's flags for its client port, or with the prefix "peer-" for its peer port."""
    return [f"--{prefix}cert-file={directory()}/server.crt", f"--{prefix}key-file={directory()}/server.key"]


def client_context():
    context = ssl.create_default_context(cafile=directory() / "ca.crt")
    context.set_alpn_protocols(["h2"])
    return context
