#!/usr/bin/env python3
"""Runs `tacho fleet` beside a Prometheus with the same rules, and prints what each costs. Needs Linux.

    benches/fleet.py target/release/tacho [--prometheus PATH] [--nodes 1000] [--seconds 180]

Both scrape the same mock fog nodes of 15 series each, which this process serves. In the second
workload, a tenth of the nodes alternate between up and down. Nothing queries either meanwhile.
"""

import argparse
import asyncio
import contextlib
import json
import os
import pathlib
import resource
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

INTERVAL, WARM_UP = 15, 60
# How long a flapping node stays up, and then down.
FLAP_SECONDS = 30


class Nodes:
    """Serves node N at /N/metrics. A node that is down closes the connection."""

    def __init__(self) -> None:
        self.are_flapping = False
        self.started = time.monotonic()
        self.socket = socket.create_server(("127.0.0.1", 0), backlog=4096)
        self.address = f"127.0.0.1:{self.socket.getsockname()[1]}"
        threading.Thread(target=asyncio.run, args=[self.serve()], daemon=True).start()

    async def serve(self) -> None:
        server = await asyncio.start_server(self.answer, sock=self.socket, backlog=4096)
        await server.serve_forever()

    async def answer(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
            while True:
                request = await reader.readuntil(b"\r\n\r\n")
                node = int(request.split(b"/")[1])
                now = time.monotonic() - self.started
                if (
                    self.are_flapping
                    and node % 10 == 0
                    and (now + node / 10) // FLAP_SECONDS % 2
                ):
                    return
                body = page(node, now)
                head = f"HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: {len(body)}"
                writer.write(f"{head}\r\n\r\n{body}".encode())


def page(node: int, now: float) -> str:
    label = f'node_id="fog-{node}"'
    lines = []
    for name in ["cpu", "memory", "disk"]:
        lines += [
            f"# TYPE node_{name}_usage gauge",
            f"node_{name}_usage{{{label}}} {0.2 + (now + node) % 50 / 100:.3f}",
        ]
    lines.append("# TYPE node_network_io_bytes_total counter")
    for direction in ["received", "sent"]:
        lines.append(
            f'node_network_io_bytes_total{{{label},direction="{direction}"}} {now * 1e4:.0f}'
        )
    lines.append("# TYPE fog_tasks_total counter")
    for kind in range(10):
        lines.append(
            f'fog_tasks_total{{{label},kind="k{kind}"}} {now * (kind + 1):.0f}'
        )
    return "\n".join(lines) + "\n"


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as free:
        return f"127.0.0.1:{free.getsockname()[1]}"


def get(address: str, path: str) -> Any:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{address}{path}", timeout=60) as response:
        return json.load(response)["data"]


def fleet_command(
    args: argparse.Namespace, nodes: Nodes, folder: pathlib.Path, address: str
) -> list[str]:
    sources = [
        f'[sources.n{node}]\ntype = "page"\nurl = "http://{nodes.address}/{node}/metrics"\n'
        for node in range(args.nodes)
    ]
    (folder / "fleet.toml").write_text("".join(sources))
    return [
        args.tacho,
        "fleet",
        "--interval",
        f"{INTERVAL}s",
        "--listen",
        address,
        "--config",
        f"{folder}/fleet.toml",
    ]


def prometheus_command(
    args: argparse.Namespace,
    nodes: Nodes,
    folder: pathlib.Path,
    address: str,
    fleet: str,
) -> list[str]:
    """Gives Prometheus the rules that the fleet at the address `fleet` has loaded. JSON is valid YAML."""
    groups = []
    for index, group in enumerate(get(fleet, "/api/v1/rules")["groups"]):
        rules = []
        for rule in group["rules"]:
            copy = {"expr": rule["query"], "labels": rule.get("labels", {})}
            if rule["type"] == "alerting":
                copy.update(
                    {
                        "alert": rule["name"],
                        "for": f"{rule['duration']:.0f}s",
                        "annotations": rule["annotations"],
                    }
                )
            else:
                copy["record"] = rule["name"]
            rules.append(copy)
        groups.append({"name": f"{index}_{group['name']}", "rules": rules})
    # Prometheus lacks the fleet's series about its targets, so this is its alert for a dead one.
    groups.append(
        {
            "name": "targets",
            "rules": [
                {"alert": "TargetDown", "expr": "up == 0", "for": f"{INTERVAL}s"}
            ],
        }
    )
    (folder / "rules.yml").write_text(json.dumps({"groups": groups}))
    targets = [
        {
            "targets": [nodes.address],
            "labels": {"instance": f"n{node}", "__metrics_path__": f"/{node}/metrics"},
        }
        for node in range(args.nodes)
    ]
    config = {
        "global": {
            "scrape_interval": f"{INTERVAL}s",
            "evaluation_interval": f"{INTERVAL}s",
        },
        "rule_files": ["rules.yml"],
        "scrape_configs": [{"job_name": "fog", "static_configs": targets}],
    }
    (folder / "prometheus.yml").write_text(json.dumps(config))
    files = [
        f"--config.file={folder}/prometheus.yml",
        f"--storage.tsdb.path={folder}/data",
    ]
    return [args.prometheus, *files, f"--web.listen-address={address}"]


@contextlib.contextmanager
def running(command: list[str], log: pathlib.Path) -> Iterator[subprocess.Popen[bytes]]:
    with open(log, "w") as file:
        process = subprocess.Popen(command, stdout=file, stderr=file)
    try:
        yield process
    finally:
        if process.poll() is not None:
            print(log.read_text()[-2000:], file=sys.stderr)
        process.kill()
        process.wait()


def cpu_seconds(process: subprocess.Popen[bytes]) -> float:
    fields = (
        pathlib.Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    )
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident_mib(process: subprocess.Popen[bytes]) -> float:
    pages = int(pathlib.Path(f"/proc/{process.pid}/statm").read_text().split()[1])
    return pages * resource.getpagesize() / 2**20


def measure(args: argparse.Namespace, nodes: Nodes, workload: str) -> None:
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        addresses = [free_address()]
        processes = [
            stack.enter_context(
                running(
                    fleet_command(args, nodes, folder, addresses[0]),
                    folder / "fleet.log",
                )
            )
        ]
        # The fleet loads the nodes' rules once their series are in a snapshot.
        time.sleep(2 * INTERVAL + 5)
        addresses.append(free_address())
        command = prometheus_command(args, nodes, folder, addresses[1], addresses[0])
        processes.append(
            stack.enter_context(running(command, folder / "prometheus.log"))
        )
        time.sleep(WARM_UP)

        before, started = (
            [cpu_seconds(process) for process in processes],
            time.monotonic(),
        )
        time.sleep(args.seconds)
        took = time.monotonic() - started
        cpu = [
            100 * (cpu_seconds(process) - earlier) / took
            for process, earlier in zip(processes, before)
        ]
        memory = [resident_mib(process) for process in processes]
        for index, name in enumerate(["tacho fleet", "Prometheus"]):
            up = get(addresses[index], "/api/v1/query?query=sum(up)")["result"][0][
                "value"
            ][1]
            print(
                f"{workload:9} {name:12} {cpu[index]:5.1f} % of a core {memory[index]:6.0f} MiB   {up} of {args.nodes} up"
            )
        print(
            f"{workload:9} {'ratio':12} {cpu[0] / cpu[1]:5.2f} {'':11} {memory[0] / memory[1]:6.2f}",
            flush=True,
        )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("tacho")
    parser.add_argument("--prometheus", default="prometheus")
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument(
        "--seconds", type=int, default=180, help="how long to measure each workload"
    )
    args = parser.parse_args()
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    nodes = Nodes()
    for workload in ["healthy", "flapping"]:
        nodes.are_flapping = workload == "flapping"
        measure(args, nodes, workload)


if __name__ == "__main__":
    main()
