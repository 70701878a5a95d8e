"""Reads the recordings of etcd and of the drill as the scrapes that a Prometheus would have made."""

import base64
import functools
import gzip
import io
import json
import re
import struct
import subprocess
import zlib
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).parent
BOUNDS = [
    float(f"{digits}e{power}") for power in range(-4, 2) for digits in (1, 2.5, 5)
]


@dataclass
class Recording:
    # For each target, the Unix time and the samples of each scrape up to the end of the fault. The key
    # of a sample is a tuple of labels.
    scrapes: dict
    interval: int
    victims: list


def key(name, /, **labels):
    return (("__name__", name), *labels.items())


def scraped(samples, seconds=0.01):
    own = {
        "up": int(bool(samples)),
        "scrape_duration_seconds": seconds,
        "scrape_samples_scraped": len(samples),
    }
    return samples | {key(name): value for name, value in own.items()}


@functools.cache
def load(fault):
    path = HERE / f"etcd/{fault}.json.gz"
    return (
        of_etcd(path)
        if path.exists()
        else of_drill(min(HERE.glob(f"../drill/recordings/{fault}-[0-9]*.zst")))
    )


def of_etcd(path):
    def samples(texts):
        return {
            key(it.split("{")[0], **dict(re.findall(r'(\w+)="(.*?)"', it))): float(
                texts[it]
            )
            for it in texts or {}
        }

    file = json.loads(gzip.decompress(path.read_bytes()))
    scrapes = {
        member: [
            (file["start"] + 15 * index, scraped(samples(texts)))
            for index, texts in enumerate(pages)
        ]
        for member, pages in file["scrapes"].items()
    }
    return Recording(scrapes, 15, file["victims"])


def of_drill(path):
    file = io.BytesIO(subprocess.check_output(["zstd", "-dc", path]))
    assert file.readline() == b"drill recording 1\n", path
    header, scrapes, began = json.loads(file.readline()), {}, {}
    start = header["start"]["secs"] + header["start"]["nanos"] / 1e9
    while line := file.readline():
        micros, event, length = json.loads(line)
        body, now = file.read(length + 1), start + micros / 1e6
        if now - start > (header["ended"] or header["length"]) or isinstance(
            event, str
        ):
            continue
        ((kind, fields),) = event.items()
        if kind == "scrape":
            began[fields["target"]] = now
        elif kind in ("response", "failure"):
            samples, at = (
                dict(of_snapshot(json.loads(body))) if length else {},
                began[fields["target"]],
            )
            scrapes.setdefault(fields["target"], []).append(
                (at, scraped(samples, now - at))
            )
    nodes = [
        node
        for truth in header["truths"]
        if truth["answer"] == "node"
        for node in truth["nodes"]
    ]
    return Recording(scrapes, 5, [header["nodes"][node]["instance"] for node in nodes])


def of_snapshot(snapshot):
    """Yields the samples of a JSON snapshot, with classic histograms."""
    for family in snapshot["families"]:
        name, scale = family["name"], 1e-9 if family["unit"] == "nanoseconds" else 1
        for series in (
            family["series"] if name.startswith(("raft_", "process_")) else []
        ):
            labels, value = series["labels"], series["value"]
            if family["type"] != "histogram":
                yield key(name, **labels), float(value) * scale
                continue
            counts = list(hdr_counts(value["hdr"])) if value["count"] else []
            for bound in [*BOUNDS, "+Inf"]:
                count = sum(
                    count for lowest, count in counts if lowest * scale <= float(bound)
                )
                yield key(f"{name}_bucket", le=str(bound), **labels), count
            yield key(f"{name}_sum", **labels), float(value["sum"]) * scale
            yield key(f"{name}_count", **labels), value["count"]


def hdr_counts(text):
    """Yields the lowest value and the count of each bucket of a compressed HdrHistogram."""
    data = zlib.decompress(base64.b64decode(text)[8:])
    figures, lowest = struct.unpack(">iq", data[12:24])
    half, index = 1 << (2 * 10**figures - 1).bit_length() - 1, 0
    for varint in re.findall(rb"[\x80-\xff]*[\x00-\x7f]", data[40:]):
        zigzag = sum(
            (byte & 127) << 7 * position for position, byte in enumerate(varint)
        )
        count = zigzag >> 1 ^ -(zigzag & 1)
        if count > 0:
            shift = max(index // half - 1, 0)
            yield index - shift * half << shift + lowest.bit_length() - 1, count
        index += max(-count, 1)
