"""Runs nginx and HAProxy with the configurations in docs/reverse-proxies.md."""

import re
from pathlib import Path

import certificates
from processes import Process

MANUAL = Path(__file__).resolve().parents[2] / "docs/reverse-proxies.md"
PORT = 23790
MEMBER_ADDRESSES = ["10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"]


def read_configuration(language, replaced_directives, uses_tls):
    """Returns the manual's first code block in `language`.

    With `uses_tls`, the second block takes the place of the lines with `replaced_directives`.
    """
    plain, tls = re.findall(rf"^```{language}\n(.*?)^```$", MANUAL.read_text(), re.MULTILINE | re.DOTALL)
    if not uses_tls:
        return plain
    tls = tls.replace("/etc/quorate/tls", str(certificates.directory()))
    replaced, count = re.subn(rf"(^ *({replaced_directives}) .*\n)+", lambda _: tls, plain, flags=re.MULTILINE)
    assert count == 1, f"{MANUAL.name}: the {language} lines that TLS replaces must be adjacent"
    return replaced


class Nginx(Process):
    def __init__(self, uses_tls=False):
        super().__init__("nginx", PORT)
        configuration = read_configuration("nginx", "listen", uses_tls)
        (self.directory / "nginx.conf").write_text(configuration.replace("grpc://", "grpcs://") if uses_tls else configuration)
        single_process = "daemon off; master_process off; pid nginx.pid; error_log stderr;"
        self.start(["nginx", "-p", self.directory, "-c", "nginx.conf", "-e", "stderr", "-g", single_process])


class Haproxy(Process):
    def __init__(self, uses_tls=False):
        super().__init__("HAProxy", PORT)
        (self.directory / "haproxy.cfg").write_text(read_configuration("haproxy", "bind|default-server", uses_tls))
        self.start(["haproxy", "-db", "-f", "haproxy.cfg"])
