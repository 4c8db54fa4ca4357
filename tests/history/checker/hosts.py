"""Simulated hosts: network namespaces with one interface for members and one for clients."""

import subprocess
from pathlib import Path

import network

MTU = "9000"


def address(number):
    """The address that other members connect to."""
    return f"10.77.0.{number + 1}"


def client_address(number):
    """The address that clients connect to. Network faults do not affect it."""
    return f"10.78.{number}.2"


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
    """Creates the hosts hn0, hn1, … on a bridge, with routes to the members' client addresses."""
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    _ip("link", "add", "nodes", "up", "type", "bridge")
    _ip("address", "add", "10.79.0.254/24", "dev", "nodes")
    for number in range(members):
        _ip("-n", f"h{number}", "route", "add", "10.79.0.0/24", "via", f"10.78.{number}.1")
    for number in range(count):
        host = f"hn{number}"
        _ip("netns", "add", host)
        _ip("link", "add", host, "up", "master", "nodes", "type", "veth", "peer", "name", "eth0", "netns", host)
        _ip("-n", host, "address", "add", f"10.79.0.{number + 1}/24", "dev", "eth0")
        _ip("-n", host, "link", "set", "eth0", "up")
        _ip("-n", host, "route", "add", "default", "via", "10.79.0.254")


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
