"""Keeps the next signed message of a board, as a carrier can: keep_message.py FILE COMMAND..

The command gets a port of this program in place of the word PORT, and no answer.
"""

import subprocess
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Keeper(BaseHTTPRequestHandler):
    """Stands in for the gateway."""

    def do_POST(self) -> None:
        """Stores the body."""
        Path(sys.argv[1]).write_bytes(self.rfile.read(int(self.headers["Content-Length"])))


with HTTPServer(("127.0.0.1", 0), Keeper) as server:
    server.timeout = 60
    command = [str(server.server_port) if word == "PORT" else word for word in sys.argv[2:]]
    with subprocess.Popen(command):
        server.handle_request()
