#!/usr/bin/env python3
"""Prints the CPU time that metrics add to the three nodes of `examples/cluster`. Needs Linux.

    cargo build --profile bench -p cluster-node
    benches/cluster.py target/release/cluster-node [--rate 500] [--seconds 20] [--rounds 5]

Each round starts a cluster with metrics and one without, and gives both the same writes at the
same time, so that the machine's speed affects them alike. The logs are in the temporary directory.
Nothing scrapes the nodes.
"""

import argparse
import asyncio
import contextlib
import json
import pathlib
import random
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

CLIENTS = 16
START_SECONDS, WARM_UP_SECONDS = 1, 3


@dataclass
class Cluster:
    ports: list[int]
    pids: list[int] = field(default_factory=list)
    writes: int = 0

    def cpu_seconds(self) -> float:
        # This is the ID that `clock_getcpuclockid` returns.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)

    def monitor_seconds(self) -> float:
        nanoseconds = 0
        for pid in self.pids:
            for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    if (task / "comm").read_text().startswith("tachometer"):
                        nanoseconds += int((task / "schedstat").read_text().split()[0])
        return nanoseconds / 1e9


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        servers = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
        return [stack.enter_context(server).getsockname()[1] for server in servers]


@contextlib.contextmanager
def started(program: str, ports: list[int], has_metrics: bool) -> Iterator[Cluster]:
    cluster = Cluster(ports)
    peers = [f"--peer={node}=127.0.0.1:{port}" for node, port in enumerate(ports, 1)]
    with tempfile.TemporaryDirectory() as data, contextlib.ExitStack() as stack:
        for node, port in reversed(list(enumerate(ports, 1))):
            command = [program, f"--id={node}", f"--data={data}/{node}", *peers]
            command += [f"--listen=127.0.0.1:{port}", "--metrics=127.0.0.1:0"]
            if not has_metrics:
                command.append("--unmonitored")
            if node == 1:
                command.append("--bootstrap=1,2,3")
                # The others should listen before this one asks for their votes.
                time.sleep(0.5)
            process = stack.enter_context(subprocess.Popen(command))
            stack.callback(process.kill)
            cluster.pids.append(process.pid)
        yield cluster


async def client(cluster: Cluster, number: int, rate: float, seconds: float) -> None:
    """Makes one write at a random moment of each period."""
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.ports[0])
    request = json.dumps({"put": {"key": f"key-{number}", "value": "v" * 64}}) + "\n"
    began = time.monotonic()
    for write in range(round(rate * seconds)):
        await asyncio.sleep(began + (write + random.random()) / rate - time.monotonic())
        writer.write(request.encode())
        response = json.loads(await reader.readline())
        if "Ok" not in response:
            raise SystemExit(f"a write failed, so try a lower --rate: {response}")
        cluster.writes += 1
    writer.close()


async def load(clusters: list[Cluster], rate: float, seconds: float) -> None:
    clients = []
    for cluster in clusters:
        cluster.writes = 0
        for number in range(CLIENTS):
            clients.append(client(cluster, number, rate / CLIENTS, seconds))
    await asyncio.gather(*clients)


def run_round(program: str, rate: float, seconds: float) -> float:
    """Prints a row, and returns the added share of the CPU time."""
    ports = free_ports(6)
    with (
        started(program, ports[:3], has_metrics=False) as plain,
        started(program, ports[3:], has_metrics=True) as probed,
    ):
        time.sleep(START_SECONDS)
        asyncio.run(load([plain, probed], rate, WARM_UP_SECONDS))
        before = plain.cpu_seconds(), probed.cpu_seconds(), probed.monitor_seconds()
        began = time.monotonic()
        asyncio.run(load([plain, probed], rate, seconds))
        achieved = plain.writes / (time.monotonic() - began)
        assert plain.monitor_seconds() == 0, "an unmonitored node has monitor threads"
        without = (plain.cpu_seconds() - before[0]) / plain.writes
        with_metrics = (probed.cpu_seconds() - before[1]) / probed.writes
        monitor = (probed.monitor_seconds() - before[2]) / probed.writes
    added = with_metrics / without - 1
    times = f"{1e6 * without:>14.1f}{1e6 * with_metrics:>10.1f}"
    print(f"{achieved:>8.0f}{times}{added:>8.1%}{monitor / without:>18.1%}", flush=True)
    return added


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--rate", type=float, default=500, help="writes per second")
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    print("writes/s    µs without   µs with   added   monitor threads")
    added = [
        run_round(args.program, args.rate, args.seconds) for _ in range(args.rounds)
    ]
    print(f"median: {statistics.median(added):.1%}")


if __name__ == "__main__":
    main()
