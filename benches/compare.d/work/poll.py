"""Polls for changes when there are none."""

import git_protocol
from rounds import compare
from wrk import Request, requests_per_second


def measure(bench):
    head = bench.clients.id("boot", bench.history).encode()

    def repeat(request):
        return lambda: {"rate": requests_per_second(request, bench.scale, bench.directory)}

    def prepare(programs):
        return repeat(_poll(bench.start_ecconfigd(programs), head))

    svn = bench.start_svn()
    backend = bench.start_http_backend()
    peers = {svn.name: repeat(_update_report(svn, bench.scale.revisions)), backend.name: repeat(_list_refs(backend, head))}
    results = compare(bench, bench.scale.rounds, prepare, peers)
    return [results.line("poll with no changes", "/s", "rate", peer, at_least=1, more_is_better=True) for peer in peers]


def _poll(server, head):
    url = f"https://localhost:{server.port}/subclusters?name=default"
    etag = Request(url, account=server.account).check(200, head)["ETag"]
    request = Request(url, headers={"If-None-Match": etag}, account=server.account)
    request.check(304)
    return request


def _update_report(svn, revision):
    """Subversion's request to update the entire directory."""
    body = f"""<S:update-report send-all="true" xmlns:S="svn:"><S:src-path>{svn.url}/boot</S:src-path>
<S:target-revision>{revision}</S:target-revision><S:depth>unknown</S:depth>
<S:entry rev="{revision}" depth="infinity"></S:entry></S:update-report>"""
    request = Request(f"{svn.url}/!svn/me", "REPORT", {"Content-Type": "text/xml"}, body.encode())
    request.check(200, b"</S:update-report>")
    return request


def _list_refs(backend, head):
    body = git_protocol.request("ls-refs", "ref-prefix refs/heads/boot")
    request = Request(f"{backend.url}/git-upload-pack", "POST", git_protocol.HEADERS, body)
    request.check(200, head)
    return request
