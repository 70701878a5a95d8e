#!/usr/bin/env -S python3 -B
"""Loads recorded faults into real servers, and checks that `tacho diagnose` gives one verdict for each.

Each fault is scraped at each interval by an HA pair, with Kubernetes labels, beside a healthy etcd
cluster. The cases are over a day apart, so that the diagnosis of one does not remember another.
"""

import argparse
import contextlib
import itertools
import json
import socket
import struct
import subprocess
import sys
import tempfile
import time
import urllib.request

from recordings import load

# The cause, and whether the victims are named, or None if the leader may be.
FAULTS = {
    "healthy": (None, False),
    "idle": (None, False),
    "replaced": (None, False),
    "dead-follower": ("down", True),
    "dead-majority": ("down", True),
    "crash-loop": ("restarts", True),
    "slow-links": ("network", None),
    "quota": ("disk", True),
    "corruption": ("state_machine", True),
    "slow-log": ("disk", True),
    "hung-log-of-one": ("disk", True),
    "slow-databases": ("state_machine", True),
    "hung-database-of-one": ("state_machine", True),
    "hung-database-of-follower": ("state_machine", True),
    "hung-databases-of-five": ("state_machine", True),
    # The drill's.
    "kill": ("down", True),
    "kill-majority": ("down", True),
    "deadlock": ("stuck_loop", True),
    "partition": ("network", True),
    "slow-disk": ("disk", True),
    "all-disks-slow": ("disk", False),
    "election-storm": ("elections", False),
    "overload": ("overload", None),
    # A server does not say whether a target that timed out had accepted the connection.
    "pause": ("unknown", True),
}
# The drill's recordings have only two samples a minute apart, which understate how busy the leader is.
UNEXPLAINED = [("overload", 60)]
STALE = struct.pack("<Q", 0x7FF0000000000002)
open_url = urllib.request.build_opener(urllib.request.ProxyHandler({})).open


def varint(number):
    return (
        bytes([number])
        if number < 128
        else bytes([number & 127 | 128]) + varint(number >> 7)
    )


def field(number, data):
    return bytes([number << 3 | 2]) + varint(len(data)) + data


def encode_labels(labels):
    return b"".join(
        field(1, field(1, name.encode()) + field(2, value.encode()))
        for name, value in sorted(labels.items())
    )


def encode_cluster(recording, namespace, interval, end):
    """Yields the remote-write series of a recording that is moved to end at the Unix time `end`."""
    shift = end - max(scrapes[-1][0] for scrapes in recording.scrapes.values())
    for (number, (name, scrapes)), replica in itertools.product(
        enumerate(recording.scrapes.items()), (0, 1)
    ):
        target = {
            "job": "store",
            "namespace": namespace,
            "service": "store",
            "endpoint": "metrics",
            "container": "store",
            "instance": f"{namespace}.{name}",
            "pod": f"store-{number}",
            "node": f"worker-{number}",
            "prometheus": "monitoring/k8s",
            "prometheus_replica": f"prometheus-k8s-{replica}",
        }
        # The second server scrapes in another phase.
        chosen = [scrapes[-1 - replica]]
        for scrape in reversed(scrapes):
            if chosen[0][0] - scrape[0] > interval - recording.interval / 2:
                chosen.insert(0, scrape)
        series, previous = {}, {}
        for at, samples in chosen:
            timestamp = b"\x10" + varint(round((at + shift) * 1000))
            for key in samples.keys() | previous.keys():
                is_time = (
                    key[0][1].endswith(("_start_time_seconds", "_timestamp_seconds"))
                    and samples.get(key, 0) > 0
                )
                value = (
                    struct.pack("<d", samples[key] + shift * is_time)
                    if key in samples
                    else STALE
                )
                series.setdefault(key, []).append(field(2, b"\x09" + value + timestamp))
            previous = samples
        for key, samples in series.items():
            labels = {
                "exported_" * (label in target) + label: value for label, value in key
            }
            yield field(1, encode_labels(labels | target) + b"".join(samples))


def encode_case(fault, interval, end):
    data = b"".join(
        [
            *encode_cluster(load(fault), "a", interval, end),
            *encode_cluster(load("healthy"), "b", interval, end),
        ]
    )
    # Snappy, with one literal.
    return varint(len(data)) + b"\xfc" + struct.pack("<I", len(data) - 1) + data


def wait_for(url):
    for _ in range(600):
        with contextlib.suppress(OSError):
            return open_url(url).read()
        time.sleep(0.2)
    sys.exit(f"{url} does not answer")


@contextlib.contextmanager
def loaded_server(program, requests):
    with socket.socket() as reserved, tempfile.TemporaryDirectory() as folder:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        address = "%s:%d" % reserved.getsockname()
        url, is_victoria = f"http://{address}", program.endswith("victoria-metrics")
        flags = (
            [
                f"-httpListenAddr={address}",
                f"-storageDataPath={folder}",
                "-retentionPeriod=1y",
            ]
            if is_victoria
            else [
                f"--web.listen-address={address}",
                f"--storage.tsdb.path={folder}",
                "--config.file=/dev/null",
                "--storage.tsdb.retention.time=1y",
                "--storage.tsdb.min-block-duration=1y",
                "--web.enable-remote-write-receiver",
            ]
        )
        process = subprocess.Popen([program, *flags], stderr=subprocess.DEVNULL)
        try:
            wait_for(f"{url}/api/v1/query?query=1")
            headers = {
                "Content-Type": "application/x-protobuf",
                "Content-Encoding": "snappy",
            }
            for body in requests:
                open_url(urllib.request.Request(f"{url}/api/v1/write", body, headers))
            if is_victoria:
                open_url(f"{url}/internal/force_flush")
            yield url
        finally:
            process.kill()
            process.wait()


def is_right(fault, interval, report):
    (cause, names), recording, faults = FAULTS[fault], load(fault), report["faults"]
    causes = [cause, "unknown"] if (fault, interval) in UNEXPLAINED else [cause]
    # A node runs if either server of the pair has reached it.
    running = sum(
        any(len(it) > 3 for _, it in scrapes[-2:])
        for scrapes in recording.scrapes.values()
    )
    named = {f"a.{name}" for name in recording.victims} if names else set()
    return (
        report["status"] == ("faulty" if cause else "healthy")
        and (report["groups"], report["replicas"]) == (2, running + 3)
        and all(
            it["cause"] in causes and it["cluster"]["namespace"] == "a" for it in faults
        )
        and (names is None or {it["instance"] for it in faults} - {None} == named)
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tacho")
    parser.add_argument(
        "--servers", nargs="+", default=["prometheus", "victoria-metrics"]
    )
    parser.add_argument(
        "--intervals", nargs="+", type=int, default=[15, 30, 60], choices=[15, 30, 60]
    )
    parser.add_argument("--faults", nargs="+", default=FAULTS, choices=FAULTS)
    args = parser.parse_args()
    cases, now = (
        list(itertools.product(args.faults, args.intervals)),
        # VictoriaMetrics has an index for each day, so the hour of a run must not matter.
        int(time.time()) // 86400 * 86400,
    )
    cases = [
        (*case, now - (len(cases) - index) * 26 * 3600)
        for index, case in enumerate(cases)
    ]
    requests, failures = [encode_case(*case) for case in cases], 0
    for program in args.servers:
        with loaded_server(program, requests) as url:
            for fault, interval, end in cases:
                command = [
                    args.tacho,
                    "diagnose",
                    "--json",
                    f"--prometheus={url}",
                    f"--at={end + 1}",
                ]
                report = json.loads(subprocess.run(command, capture_output=True).stdout)
                if not is_right(fault, interval, report):
                    failures += 1
                    texts = [
                        f"{it['cause']}: {it['text']}" for it in report["faults"]
                    ] + report["doubts"]
                    print(
                        f"{fault} at {interval} s on {program}: {report['status']}, {report['replicas']} replicas, {texts}",
                        flush=True,
                    )
    print(f"{failures} of {len(cases) * len(args.servers)} verdicts are wrong")
    sys.exit(failures > 0)


if __name__ == "__main__":
    main()
