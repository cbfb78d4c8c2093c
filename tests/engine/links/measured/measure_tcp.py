"""Measure Linux's TCP in trouble: `python measure_tcp.py NAME`, with a name from `MEASUREMENTS`.

It prints rows of CSV, and needs root, iproute2 and Linux 6.15. Two network namespaces are joined by
TUN devices. A process between them delays and drops packets by their port, so that all cases run at
once, each on a connection of its own. The path has no limit of bandwidth.
"""

import contextlib
import ctypes
import fcntl
import heapq
import itertools
import multiprocessing
import os
import random
import select
import socket
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

ADDRESSES = ("10.213.7.1", "10.213.7.2")
FIRST_PORT = 20_000
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
TCP_RTO_MAX_MS = 44
LONGEST_S = 160.0
LOSSY_S = (10.0, 90.0)
"""The period over which the rate of a lossy connection is counted."""
clock = time.monotonic


@dataclass(frozen=True)
class Case:
    rtt_ms: int
    outage_s: float = 0.0
    max_timeout_s: float = 120.0
    every_s: float = 0.05
    give_up_s: float = 0.0
    redial_s: float = 0.0
    size_bytes: int = 0
    loss: float = 0.0
    age_s: float = 5.0
    """When the outage begins. Until then, TCP learns the round-trip time."""


def carry(devices, cases, zero_s):
    """Pass packets between the two devices, with the delay and the losses of their case."""
    rng = random.Random(1)
    order = itertools.count()
    flying = []
    while clock() < zero_s + LONGEST_S:
        wait_s = max(0, flying[0][0] - clock()) if flying else 1
        for device in select.select(devices, [], [], wait_s)[0]:
            packet = os.read(device, 2000)
            is_forward = device == devices[0]
            port = struct.unpack_from("!H", packet, 22 if is_forward else 20)[0]
            case = cases[port - FIRST_PORT]
            is_cut = 0 <= clock() - zero_s - case.age_s < case.outage_s
            if not is_cut and not (is_forward and rng.random() < case.loss):
                due_s = clock() + case.rtt_ms / 2000
                heapq.heappush(flying, (due_s, next(order), devices[is_forward], packet))
        while flying and flying[0][0] <= clock():
            os.write(*heapq.heappop(flying)[2:])


@contextlib.contextmanager
def inside(namespace):
    """Let the sockets and devices that this thread opens belong to a namespace."""
    setns = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{namespace}") as there:
        if setns(there.fileno(), 0):
            raise OSError(f"cannot enter {namespace}")
        try:
            yield
        finally:
            setns(home.fileno(), 0)


def shell(command):
    subprocess.run(command.split(), check=True)


def make_host(name, address, stack):
    """Make a namespace, and return its TUN device."""
    shell(f"ip netns add {name}")
    stack.callback(shell, f"ip netns del {name}")
    shell(f"ip netns exec {name} sysctl -qw net.ipv6.conf.default.disable_ipv6=1")
    shell(f"ip netns exec {name} sysctl -qw net.ipv4.tcp_no_metrics_save=1")
    with inside(name):
        device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wan", TUN_WITHOUT_HEADER))
    shell(f"ip -n {name} link set wan up gso_max_segs 1 txqueuelen 10000")
    shell(f"ip -n {name} addr add {address}/32 dev wan")
    shell(f"ip -n {name} route add 10.213.7.0/24 dev wan congctl cubic")
    return device


class Pair:
    """The two ends of one case. Times count from the start of the measurement."""

    def __init__(self, hosts, number, case, zero_s):
        self.host = hosts[0]
        self.case = case
        self.zero_s = zero_s
        self.address = (ADDRESSES[1], FIRST_PORT + number)
        with inside(hosts[1]):
            self.server = socket.create_server(self.address)

    def now(self):
        return clock() - self.zero_s

    def dial(self, timeout_s=3.0):
        with inside(self.host):
            sender = socket.socket()
        sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sender.setsockopt(socket.IPPROTO_TCP, TCP_RTO_MAX_MS, int(self.case.max_timeout_s * 1000))
        sender.setsockopt(socket.SOL_TCP, socket.TCP_USER_TIMEOUT, int(self.case.give_up_s * 1000))
        sender.settimeout(timeout_s)
        try:
            sender.connect(self.address)
        except TimeoutError:
            sender.close()
            raise
        return sender, self.server.accept()[0]

    def redial(self):
        """Try a new connection every `redial_s`, until one opens."""
        while self.now() < LONGEST_S:
            with contextlib.suppress(TimeoutError):
                return self.dial(self.case.redial_s)
        raise TimeoutError(self.case)

    def resume_ms(self):
        """Write 100 bytes at even intervals. Return how long after the outage the first arrive."""
        sender, receiver = self.dial()
        healed_s = self.case.age_s + self.case.outage_s
        write_s = 1.01
        while self.now() < LONGEST_S:
            if select.select([receiver], [], [], max(0, write_s - self.now()))[0]:
                if receiver.recv(1 << 20) and self.now() > healed_s:
                    return 1000 * (self.now() - healed_s)
                continue
            try:
                sender.setblocking(False)
                sender.send(bytes(100))
            except BlockingIOError:
                pass
            except TimeoutError:
                sender, receiver = self.redial()
                sender.send(bytes(100))
            write_s += self.case.every_s
        raise TimeoutError(self.case)

    def arrival_ms(self):
        """Return how long one message takes over a connection that has carried nothing."""
        sender, receiver = self.dial()
        sender.setblocking(False)
        time.sleep(1 + 1.5 * (self.address[1] - FIRST_PORT))
        began_s = self.now()
        unsent = unread = self.case.size_bytes
        while unread:
            readable, writable, _ = select.select([receiver], [sender] if unsent else [], [], 5)
            unsent -= sender.send(bytes(unsent)) if writable else 0
            unread -= len(receiver.recv(1 << 20)) if readable else 0
        return 1000 * (self.now() - began_s)

    def rate_kbit_per_s(self):
        """Return the rate of a connection that always has data to send."""
        sender, receiver = self.dial(8)
        sender.setblocking(False)
        received_bytes = 0
        while self.now() < LOSSY_S[1]:
            with contextlib.suppress(BlockingIOError):
                sender.send(bytes(1 << 19))
            time.sleep(0.02)
            if select.select([receiver], [], [], 0)[0]:
                size_bytes = len(receiver.recv(1 << 22))
                received_bytes += size_bytes if self.now() > LOSSY_S[0] else 0
        return received_bytes * 8 / 1000 / (LOSSY_S[1] - LOSSY_S[0])


def outages(rtts_ms, outages_s, age_s):
    return [
        Case(rtt_ms, outage_s, max_timeout_s, every_s, age_s=age_s)
        for rtt_ms in rtts_ms
        for outage_s in outages_s
        for max_timeout_s, every_s in ((120, 0.05), (120, 0.7), (4, 0.05))
    ]


MEASUREMENTS = {
    "young": (Pair.resume_ms, outages((10, 60, 100, 220), (1.5, 3, 6, 12, 20, 45), age_s=5)),
    "outages": (Pair.resume_ms, outages((20, 50, 120, 200), (1, 2, 4, 8, 16, 32), age_s=60)),
    "reconnects": (
        Pair.resume_ms,
        [
            Case(rtt_ms, outage_s, give_up_s=give_up_s, redial_s=redial_s)
            for rtt_ms in (20, 100)
            for outage_s in (7.3, 12.6, 31.4)
            for give_up_s, redial_s in ((5, 1), (10, 1))
        ],
    ),
    "starts": (
        Pair.arrival_ms,
        [
            Case(rtt_ms, size_bytes=size_bytes)
            for rtt_ms in (20, 60, 150)
            for size_bytes in (10_000, 30_000, 90_000, 300_000, 1_000_000, 3_000_000)
        ],
    ),
    "losses": (
        Pair.rate_kbit_per_s,
        [Case(rtt_ms, loss=loss) for rtt_ms in (30, 80, 200) for loss in (1e-3, 3e-3, 0.01, 0.03)],
    ),
}


def main(name):
    measure, cases = MEASUREMENTS[name]
    hosts = [f"tcp{os.getpid()}-{end}" for end in "ab"]
    with contextlib.ExitStack() as stack:
        devices = [make_host(*each, stack) for each in zip(hosts, ADDRESSES, strict=True)]
        zero_s = clock()
        context = multiprocessing.get_context("fork")
        wire = context.Process(target=carry, args=(devices, cases, zero_s))
        wire.start()
        stack.callback(wire.kill)
        pairs = [Pair(hosts, number, case, zero_s) for number, case in enumerate(cases)]
        with ThreadPoolExecutor(len(pairs)) as threads:
            values = list(threads.map(measure, pairs))
    for case, value in zip(cases, values, strict=True):
        print(name, *vars(case).values(), round(value, 1), sep=",")


if __name__ == "__main__":
    main(sys.argv[1])
