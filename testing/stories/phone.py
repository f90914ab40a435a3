"""A webhook that appends each report to a file, with the monotonic time of its arrival.

Usage: phone.py PORT FILE
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Phone(BaseHTTPRequestHandler):
    """Accepts each report."""

    def do_POST(self) -> None:
        """Stores the report before the site learns that it has arrived."""
        report = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        with Path(sys.argv[2]).open("a") as file:
            file.write(json.dumps(report | {"arrival": time.monotonic()}) + "\n")
        self.send_response(204)
        self.end_headers()


if __name__ == "__main__":
    HTTPServer(("127.0.0.1", int(sys.argv[1])), Phone).serve_forever()
