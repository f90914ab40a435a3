"""Each package in a folder has its programs, its licence notices, its URL and its maintainer."""

import io
import os
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

from program import StepError

RUST = ["The standard library of rustc", "Unicode, Inc.", "======== blake2 "]
AWS_LC = ["======== aws-lc-sys ", "third_party/fiat/LICENSE"]
# The authors of mimalloc and of qrcodegen, whose notice is only in its source file.
PROGRAM = [*RUST, *AWS_LC, "Daan Leijen", "Project Nayuki", "GNU LESSER GENERAL PUBLIC LICENSE"]
DATA = ["======== parquet ", "The Apache Software Foundation", "zstd/LICENSE"]


class Package:
    """The files of one package, by their path."""

    def __init__(self, folder: Path, pattern: str) -> None:
        [self.path] = folder.glob(pattern)
        self.files: dict[str, bytes] = {}
        if self.path.suffix in {".whl", ".zip"}:
            with zipfile.ZipFile(self.path) as wheel:
                self.files = {name: wheel.read(name) for name in wheel.namelist()}
        elif self.path.suffix == ".deb":
            for part in ("--ctrl-tarfile", "--fsys-tarfile"):
                self._add_tar(subprocess.check_output(["dpkg-deb", part, self.path]))
        else:
            self._add_tar(self.path.read_bytes())

    def expect(self, name: str, *texts: str) -> None:
        """Requires one file whose path ends with `name`, and these texts in that file."""
        found = [content for path, content in self.files.items() if path.endswith(f"/{name}")]
        if len(found) != 1:
            raise StepError(f"{self.path}: expected one file {name}, found {len(found)}")
        for text in texts:
            if text.encode() not in found[0]:
                raise StepError(f"{self.path}: {name} lacks {text!r}")

    def _add_tar(self, content: bytes) -> None:
        with tarfile.open(fileobj=io.BytesIO(content)) as archive:
            for member in archive:
                if file := archive.extractfile(member):
                    self.files[member.name] = file.read()


def main(folder: Path) -> None:
    """Checks the result of `./package --data`, in the environment of that command."""
    url = os.environ["PACKAGE_URL"]
    name, email = os.environ["PACKAGE_MAINTAINER"].rstrip(">").split(" <")

    archive = Package(folder, "weft-*-linux-*.tar.gz")
    archive.expect("weft")
    archive.expect("weft-data")
    archive.expect("NOTICES.txt", *PROGRAM, *DATA)

    debian = Package(folder, "weft_*.deb")
    debian.expect("bin/weft-data")
    debian.expect("copyright", *PROGRAM, *DATA)
    debian.expect("control", f"Homepage: {url}", f"Maintainer: {name} <{email}>", "libc6 (>= 2.")
    debian.expect("weft-node.service", f"Documentation={url}")
    debian.expect("weft-site.service", "ExecStart=/usr/bin/weft up --dir /var/lib/weft-site")
    debian.expect("sysusers.d/weft.conf", 'u weft - "Weft site" /var/lib/weft-site')
    debian.expect("postinst", "/var/lib/weft-site", "try-restart weft-site.service")
    debian.expect("postrm", "/var/lib/weft-site-config")

    wheel = Package(folder, "*.whl")
    wheel.expect("licenses/NOTICES.txt", *RUST, *AWS_LC)
    wheel.expect("RECORD", "licenses/NOTICES.txt")
    wheel.expect("METADATA", "License-File: NOTICES.txt", url, name, email)

    npm = Package(folder, "weft-client-*.tgz")
    npm.expect("NOTICES.txt", *RUST, "======== serde_json ")
    npm.expect("package.json", url, name, email)

    firmware = Package(folder, "weft-tiny-*.tar.gz")
    firmware.expect("NOTICES.txt", *RUST)
    firmware.expect("src/weft_client.c", "weft_journal_sync")
    firmware.expect("library.json", url, name, email, "+<weft_esp32.c>")
    firmware.expect("idf_component.yml", url, name, email)

    arduino = Package(folder, "weft-arduino-*.zip")
    arduino.expect("library.properties", f"url={url}", f"maintainer={name} <{email}>")
    print(f"{folder}: each package has its notices, URL and maintainer")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
