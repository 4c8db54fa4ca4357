"""nginx with static files: the upper bound for serving a small file over TLS."""

import os

import histories
from ports import free_port, wait_for
from process import Process


class Nginx:
    name = "nginx"

    def __init__(self, directory, certificates, scale):
        directory = directory / "nginx"
        directory.mkdir()
        histories.tree(directory / "files", scale)
        self.port = free_port()
        configuration = directory / "nginx.conf"
        user = "user root;" if os.geteuid() == 0 else ""
        configuration.write_text(f"""
daemon off; {user}
pid {directory}/pid; error_log {directory}/log;
worker_processes auto;
events {{ worker_connections 4096; }}
http {{
    access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000;
    open_file_cache max=4096;
    client_body_temp_path {directory}/body; proxy_temp_path {directory}/proxy; fastcgi_temp_path {directory}/fastcgi;
    uwsgi_temp_path {directory}/uwsgi; scgi_temp_path {directory}/scgi;
    server {{
        listen 127.0.0.1:{self.port} ssl; root {directory}/files;
        ssl_certificate {certificates}/server.crt; ssl_certificate_key {certificates}/server.key;
    }}
}}
""")
        self.process = Process(["nginx", "-c", configuration, "-p", directory, "-e", directory / "log"], directory / "out")
        wait_for(self.port, self.process)
        self.url = f"https://localhost:{self.port}"
