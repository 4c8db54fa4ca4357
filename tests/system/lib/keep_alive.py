"""Keeps connections busy until the server closes them, and reports how it did so.

Usage: keep_alive.py PORT CONNECTIONS

Each connection sends requests back to back and never retries one. The script prints "busy" once all
connections are active. At the end, it prints how many were notified with "Connection: close" and how
many were closed during a request.
"""

import http.client
import ssl
import sys
import threading

port, number = int(sys.argv[1]), int(sys.argv[2])
context = ssl._create_unverified_context()
busy = threading.Barrier(number + 1)
ends = []


def request_until_closed():
    connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=60, context=context)
    connection.connect()
    responses = 0
    while True:
        try:
            connection.request("GET", "/livez")
            response = connection.getresponse()
            response.read()
        except OSError as error:
            ends.append(f"closed during a request ({error})")
            return
        responses += 1
        if responses == 1:
            busy.wait()
        if response.will_close:
            ends.append("notified")
            return


threads = [threading.Thread(target=request_until_closed) for _ in range(number)]
for thread in threads:
    thread.start()
busy.wait()
print("busy", flush=True)
for thread in threads:
    thread.join()
for end in sorted(set(ends)):
    print(f"{ends.count(end)} {end}")
