"""Generates a certificate authority, and a certificate that it signs for servers on loopback."""

from dataclasses import dataclass
from pathlib import Path

from harness.process import HANG_TIMEOUT, ProcessError, output_of



@dataclass(frozen=True)
class Certificates:
    """The paths of PEM files."""

    # The certificate that clients trust.
    authority: Path
    # Valid for `localhost` and `127.0.0.1`.
    server: Path
    server_key: Path


def certificates(folder: Path) -> Certificates:
    """Writes the files into `folder`. The server's certificate cannot be self-signed, because rustls refuses a CA's."""
    files = Certificates(folder / "authority.pem", folder / "server.pem", folder / "server.key")
    authority_key = folder / "authority.key"
    _generate("interop authority", files.authority, authority_key, "-addext", "basicConstraints=critical,CA:TRUE")
    _generate(
        "localhost", files.server, files.server_key,
        "-CA", files.authority, "-CAkey", authority_key,
        "-addext", "basicConstraints=critical,CA:FALSE",
        "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1",
    )
    return files


def _generate(name: str, certificate: Path, key: Path, *options: str | Path) -> None:
    # Without the system's configuration, the certificate has only the extensions in `options`.
    command = [
        "openssl", "req", "-config", "/dev/null", "-x509", "-days", "2", "-subj", f"/CN={name}",
        "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", key, "-out", certificate,
        *options,
    ]
    status, _, err = output_of(command, {}, HANG_TIMEOUT)
    if status != 0:
        raise ProcessError(f"openssl could not generate {certificate.name}:\n{err}")
