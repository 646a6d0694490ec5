"""The way into the test cluster's API from the hub."""

import base64
import re
import ssl
import tempfile
from pathlib import Path
from urllib.parse import urlsplit


def connect(kubeconfig: str) -> tuple[str, int, ssl.SSLContext]:
    """The API server's host and port, and a TLS context with the administrator's certificate."""
    fields = dict(re.findall(r"([\w-]+): (\S+)", Path(kubeconfig).read_text()))
    tls = ssl.create_default_context(cafile=fields["certificate-authority"])
    with tempfile.NamedTemporaryFile() as pair:
        pair.write(base64.b64decode(fields["client-certificate-data"]) + base64.b64decode(fields["client-key-data"]))
        pair.flush()
        tls.load_cert_chain(pair.name)
    server = urlsplit(fields["server"])
    return server.hostname or "", server.port or 443, tls
