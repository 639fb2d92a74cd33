"""Serves chDB, the embedded ClickHouse engine, through the part of ClickHouse's HTTP interface that clickhouseio uses.

Usage: python chdb_server.py DIRECTORY PORT
"""
import gzip
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

from chdb import session

engine, lock = session.Session(sys.argv[1]), threading.Lock()


def run(query, settings):
    with lock:
        try:
            if settings:
                engine.query("SET " + ", ".join("%s = %r" % setting for setting in settings.items()))
            return engine.query(query, "JSON" if query.endswith("FORMAT JSON") else "TabSeparated").bytes()
        finally:
            if settings:
                engine.query("SET " + ", ".join(name + " = DEFAULT" for name in settings))


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        settings = dict(parse_qsl(urlsplit(self.path).query))
        settings.pop("wait_end_of_query", None)
        try:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            if self.headers["Content-Encoding"] == "gzip":
                body = gzip.decompress(body)
            status, text = 200, run((settings.pop("query", "") + "\n" + body.decode()).strip(), settings)
        except Exception as e:
            status, text = 500, str(e).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *args):
        pass


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
