"""Puts the peers on the machine: Debian and conda packages, a venv and node modules, each once."""

import hashlib
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

TRIES = 3
PAUSE = 10
TIMEOUT = 600

# Whatever a package would start when it is configured stays off: peers run as ordinary processes.
POLICY = Path("/usr/sbin/policy-rc.d")
NOTHING_STARTS = "#!/bin/sh\nexit 101\n"


class InstallError(Exception):
    """A peer that is not there after all tries."""


def apt(packages, may_install=False):
    """Installs the missing Debian packages if `may_install` or `CI=true`. Otherwise names them."""
    if packages and not shutil.which("dpkg-query"):
        raise InstallError(f"this needs Debian, with the packages {' '.join(packages)}")
    missing = [package for package in packages if not apt_version(package)]
    if not missing:
        return
    if not may_install and os.environ.get("CI") != "true":
        raise InstallError(
            f"missing Debian packages: {' '.join(missing)}\n"
            "Install them with apt-get, or run `tests/interop/run --install` as root."
        )
    if os.geteuid() != 0:
        raise InstallError(f"installing {' '.join(missing)} needs root")
    env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    install = ["apt-get", "install", "--yes", "--no-install-recommends", *missing]
    had_policy = POLICY.exists()
    if not had_policy:
        POLICY.write_text(NOTHING_STARTS)
        POLICY.chmod(0o755)
    try:
        retry([["apt-get", "update"], install], env)
    finally:
        if not had_policy:
            POLICY.unlink()


def apt_version(package):
    """The installed version of a Debian package; empty: it is not installed."""
    query = ["dpkg-query", "--show", "--showformat", "${db:Status-Status} ${Version}", package]
    shown = subprocess.run(query, capture_output=True, text=True, check=False).stdout
    status, _, version = shown.partition(" ")
    return version if status == "installed" else ""


def conda(package, folder):
    """An environment in `folder` with a package of conda-forge; the folder."""
    mark = folder / "installed"
    if not mark.exists() or mark.read_text() != package:
        retry([["micromamba", "create", "-y", "-p", str(folder), "-c", "conda-forge", package]])
        mark.write_text(package)
    return folder


def venv(requirements, folder):
    """A venv in `folder` with the requirements; its interpreter."""
    python = folder / "bin" / "python"
    if not _is_done(requirements, folder):
        create = [sys.executable, "-m", "venv", "--clear", str(folder)]
        pip = [str(python), "-m", "pip", "install", "--disable-pip-version-check"]
        retry([create, [*pip, "--requirement", str(requirements)]])
        _mark_done(requirements, folder)
    return python


def node_modules(manifest, folder):
    """The dependencies of the `package.json` in `folder`; where they are."""
    if not _is_done(manifest, folder):
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "package.json").write_bytes(manifest.read_bytes())
        npm = ["npm", "install", "--no-audit", "--no-fund", "--prefix", str(folder)]
        retry([npm])
        _mark_done(manifest, folder)
    return folder / "node_modules"


def retry(commands, env=None):
    """Runs the commands one after the other; all of them again if one fails."""
    for attempt in range(1, TRIES + 1):
        failure = _first_failure(commands, env)
        if failure is None:
            return
        print(f"try {attempt} of {TRIES}: {failure}", file=sys.stderr, flush=True)
        if attempt < TRIES:
            time.sleep(PAUSE)
    raise InstallError(failure)


def _first_failure(commands, env):
    """What failed, in words; `None`: nothing."""
    for command in commands:
        name = " ".join(command)
        try:
            done = subprocess.run(
                command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                errors="replace", timeout=TIMEOUT, check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            return f"{name}: {error}"
        if done.returncode != 0:
            return f"{name}: exit status {done.returncode}\n{(done.stderr or done.stdout)[-2000:]}"
    return None


def _is_done(wanted, folder):
    mark = folder / "installed"
    return mark.exists() and mark.read_text() == _digest(wanted)


def _mark_done(wanted, folder):
    (folder / "installed").write_text(_digest(wanted))


def _digest(file):
    return hashlib.sha256(file.read_bytes()).hexdigest()
