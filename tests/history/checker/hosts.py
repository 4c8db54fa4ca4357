"""Simulated hosts: network namespaces with one interface for members and one for clients."""

import contextlib
import ctypes
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import network

MTU = "9000"
CLONE_NEWNET = 0x40000000
# What programs inherit from the machine that runs the test.
ENVIRONMENT = {"PATH": os.environ["PATH"]}


def address(number):
    """The address that other members connect to."""
    return f"10.77.0.{number + 1}"


def client_address(number):
    """The address that clients connect to. Network faults do not affect it."""
    return f"10.78.{number}.2"


def node_address(number: int) -> str:
    return f"10.79.0.{number + 1}"


def create(count, seed, baseline):
    """Creates the hosts h0, h1, … and the network between them."""
    return network.Network([_create(number) for number in range(count)], seed, baseline)


def _create(number):
    host, near, far, members = f"h{number}", f"near{number}", f"far{number}", f"members{number}"
    file = network.device(members)
    _ip("netns", "add", host)
    _ip("link", "set", members, "netns", host)
    _ip("link", "add", near, "type", "veth", "peer", "name", far)
    _ip("link", "set", far, "netns", host)
    _ip("address", "add", f"10.78.{number}.1/24", "dev", near)
    _ip("link", "set", near, "up")
    _ip("-n", host, "link", "set", "lo", "up")
    _ip("-n", host, "address", "add", f"{client_address(number)}/24", "dev", far)
    _ip("-n", host, "link", "set", far, "up")
    _ip("-n", host, "address", "add", f"{address(number)}/24", "dev", members)
    _ip("-n", host, "link", "set", members, "mtu", MTU, "up")
    return file


def create_for_nodes(count, members):
    """Creates the hosts hn0, hn1, … on a bridge, with routes to the members that bypass the network faults."""
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    # Without an address of its own, the bridge would change it whenever a node is disconnected.
    _ip("link", "add", "nodes", "up", "address", "02:00:00:00:00:01", "type", "bridge")
    _ip("address", "add", "10.79.0.254/24", "dev", "nodes")
    for number in range(members):
        _ip("-n", f"h{number}", "route", "add", "10.79.0.0/24", "via", f"10.78.{number}.1")
        _ip("route", "add", address(number), "via", client_address(number))
    for number in range(count):
        host = f"hn{number}"
        _ip("netns", "add", host)
        _ip("link", "add", host, "up", "master", "nodes", "type", "veth", "peer", "name", "eth0", "netns", host)
        _ip("-n", host, "address", "add", f"{node_address(number)}/24", "dev", "eth0")
        _ip("-n", host, "link", "set", "eth0", "up")
        _ip("-n", host, "link", "set", "lo", "up")
        _ip("-n", host, "route", "add", "default", "via", "10.79.0.254")


def connect_node(number, is_connected):
    """While a node is disconnected, its packets are dropped without an error."""
    _ip("link", "set", f"hn{number}", *(["master", "nodes"] if is_connected else ["nomaster"]))


def listen(host: str, port: int) -> socket.socket:
    """Opens a port on all addresses of a host."""

    def in_namespace() -> socket.socket:
        with open(f"/run/netns/h{host}") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), f"cannot enter the network of {host}")
        return socket.create_server(("", port))

    # The thread stays in the namespace, so it must not be used for anything else.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(in_namespace).result()


def signal_all(host, signal):
    """Sends a signal to every process on a host."""
    for pid in subprocess.check_output(["ip", "netns", "pids", f"h{host}"]).split():
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(pid), signal)


def clock(offset):
    """Environment variables that shift a program's clock by `offset` seconds."""
    if not offset:
        return {}
    [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    return {"LD_PRELOAD": str(library), "FAKETIME": f"{offset:+}", "DONT_FAKE_MONOTONIC": "1"}


def at(number):
    """The command prefix that runs a program on a host."""
    return ["ip", "netns", "exec", f"h{number}"]


def _ip(*args):
    subprocess.run(["ip", *args], check=True)
