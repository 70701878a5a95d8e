#!/usr/bin/env python3
"""Records faults of real etcd clusters, all at once, in seven minutes. Needs etcd and strace.

Usage: record_etcd.py DIRECTORY [FAULT...]

A recording is compressed JSON. `scrapes` has, for each member, the samples of a scrape every 15 s,
or null if that failed. `writes` has the start, the duration and the success of each write, and
`victims` the members at fault from the second `began`.
"""

import asyncio
import base64
import gzip
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

INTERVAL, BEGAN, LENGTH = 15, 187, 420
KEPT = re.compile(
    r"etcd_server_|etcd_network_(peer|active)|etcd_disk_(wal_fsync|backend_commit)|etcd_mvcc_(put|db)"
    r"|process_(start|cpu)|grpc_server_(started|handled)_total.*\"(Put|Txn)\""
)
LOG, DATABASE = "wal/0000000000000000-0000000000000000.wal", "snap/db"
# The number of members, the victims, and the file whose syncs are delayed, by how many seconds.
FAULTS = {
    "healthy": (3, "none", None),
    "idle": (1, "none", None),
    "replaced": (1, "all", None),
    "dead-follower": (3, "follower", None),
    "dead-majority": (3, "followers", None),
    "crash-loop": (3, "follower", None),
    "slow-links": (3, "all", None),
    "quota": (1, "all", None),
    "corruption": (1, "all", None),
    "slow-log": (3, "follower", (LOG, 0.3)),
    "hung-log-of-one": (1, "all", (LOG, 300)),
    "slow-databases": (3, "all", (DATABASE, 1)),
    "hung-database-of-one": (1, "all", (DATABASE, 300)),
    "hung-database-of-follower": (3, "follower", (DATABASE, 300)),
    "hung-databases-of-five": (5, "all", (DATABASE, 300)),
}


def reserve_port(held=[]):
    """Returns a port that stays bound, so that no other program gets it while a member is down."""
    held.append(socket.socket())
    held[-1].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    held[-1].bind(("127.0.0.1", 0))
    return held[-1].getsockname()[1]


class Member:
    def __init__(self, name, folder, delayed):
        self.name, self.data, self.delayed = name, folder / name, delayed
        self.client, self.peer = reserve_port(), reserve_port()
        self.advertised, self.link_delay, self.process = self.peer, 0, None

    def start(self, members, token="first"):
        command = []
        if self.delayed:
            # The delay begins when the directory is renamed.
            file, seconds = self.delayed
            command = [
                "strace",
                "-D",
                "-f",
                "--seccomp-bpf",
                "-qq",
                "-P",
                f"{self.data}.faulty/member/{file}",
            ]
            command += [
                "-e",
                "trace=fdatasync",
                "-e",
                f"inject=fdatasync:delay_enter={int(seconds * 1e6)}",
            ]
        url = "http://127.0.0.1:{}".format
        command += [
            "etcd",
            f"--name={self.name}",
            f"--data-dir={self.data}",
            f"--initial-cluster-token={token}",
            "--initial-cluster="
            + ",".join(f"{it.name}={url(it.advertised)}" for it in members),
            f"--listen-peer-urls={url(self.peer)}",
            f"--initial-advertise-peer-urls={url(self.advertised)}",
            f"--listen-client-urls={url(self.client)}",
            f"--advertise-client-urls={url(self.client)}",
            "--election-timeout=3000",
            "--quota-backend-bytes=4000000",
        ]
        self.process = subprocess.Popen(
            command, stderr=subprocess.DEVNULL, env={**os.environ, "GOMAXPROCS": "1"}
        )

    async def kill(self):
        self.process.kill()
        await asyncio.to_thread(self.process.wait)

    async def request(self, path, body=None):
        method, data = ("POST", json.dumps(body)) if body else ("GET", "")
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.client)
            try:
                writer.write(
                    f"{method} {path} HTTP/1.0\r\nContent-Length: {len(data)}\r\n\r\n{data}".encode()
                )
                return (await asyncio.wait_for(reader.read(), 5)).decode()
            finally:
                writer.close()
        except (OSError, asyncio.TimeoutError):
            return ""

    async def put(self, size=3):
        value = base64.b64encode(bytes(size)).decode()
        return "revision" in await self.request(
            "/v3/kv/put", {"key": "YQ==", "value": value}
        )

    async def scrape(self):
        lines = (await self.request("/metrics")).splitlines()
        return dict(line.rsplit(" ", 1) for line in lines if KEPT.match(line)) or None

    async def relay(self, reader, writer):
        async def copy(source, sink):
            later = asyncio.get_running_loop().call_later
            while data := await source.read(65536):
                later(self.link_delay, sink.write, data)
            later(self.link_delay, sink.close)

        try:
            far_reader, far_writer = await asyncio.open_connection(
                "127.0.0.1", self.peer
            )
            await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
        except OSError:
            writer.close()


async def inject(fault, member, members):
    if member.delayed:
        member.data.symlink_to(member.data.rename(f"{member.data}.faulty"))
    elif fault == "slow-links":
        member.link_delay = 0.4
    elif fault == "quota":
        while await member.put(200_000):
            await asyncio.sleep(0.2)
    elif fault == "corruption":
        await member.request(
            "/v3/maintenance/alarm",
            {"action": "ACTIVATE", "memberID": 1, "alarm": "CORRUPT"},
        )
    else:
        await member.kill()
    if fault == "replaced":
        member.data = member.data.with_suffix(".new")
        member.start(members, "second")
    while fault == "crash-loop":
        await asyncio.sleep(7)
        member.start(members)
        await asyncio.sleep(16)
        await member.kill()


async def observe(fault, members):
    while not await members[0].put():
        await asyncio.sleep(1)
    (leader,) = [
        it
        for it in members
        if (await it.scrape() or {}).get("etcd_server_is_leader") == "1"
    ]
    followers = [it for it in members if it is not leader]
    victims = {
        "none": [],
        "all": members,
        "follower": followers[:1],
        "followers": followers,
    }[FAULTS[fault][1]]
    start, writes, scrapes, tasks = time.time(), [], {it.name: [] for it in members}, []

    async def write(second):
        succeeded = await leader.put()
        writes.append([second, round(time.time() - start - second, 2), succeeded])

    for second in range(LENGTH + 1):
        await asyncio.sleep(start + second - time.time())
        assert time.time() - start - second < 3, "the machine has paused; record again"
        if second % INTERVAL == 0:
            for member in members:
                scrapes[member.name].append(asyncio.create_task(member.scrape()))
        if second == BEGAN:
            tasks += [asyncio.create_task(inject(fault, it, members)) for it in victims]
        if fault != "idle":
            tasks.append(asyncio.create_task(write(second)))
    scrapes = {
        name: await asyncio.gather(*pending) for name, pending in scrapes.items()
    }
    for task in tasks:
        task.cancel()
    return {
        "start": start,
        "began": BEGAN,
        "victims": [it.name for it in victims],
        "writes": writes,
        "scrapes": scrapes,
    }


async def record(fault, directory):
    size, _, delayed = FAULTS[fault]
    # In memory, the clusters do not slow each other's disks.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        members = [
            Member(f"m{number}", Path(folder), delayed) for number in range(1, size + 1)
        ]
        for member in members if fault == "slow-links" else []:
            relay = await asyncio.start_server(member.relay, "127.0.0.1", 0)
            member.advertised = relay.sockets[0].getsockname()[1]
        try:
            for member in members:
                member.start(members)
            recording = await observe(fault, members)
            (directory / f"{fault}.json.gz").write_bytes(
                gzip.compress(json.dumps(recording).encode(), mtime=0)
            )
        finally:
            await asyncio.gather(
                *(member.kill() for member in members if member.process)
            )


async def main(directory, *faults):
    await asyncio.gather(
        *(record(fault, Path(directory)) for fault in faults or FAULTS)
    )


asyncio.run(main(*sys.argv[1:]))
