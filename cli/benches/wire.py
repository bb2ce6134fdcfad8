"""The pieces of protobuf and snappy that the benchmarks' requests need."""

import struct


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, data: bytes) -> bytes:
    return bytes([number << 3 | 2]) + varint(len(data)) + data


def label_fields(labels: dict[str, str]) -> bytes:
    """Returns the labels of a series in remote write."""
    return b"".join(field(1, field(1, k.encode()) + field(2, v.encode())) for k, v in sorted(labels.items()))


def snappy(message: bytes) -> bytes:
    """Returns a block with one literal."""
    return varint(len(message)) + struct.pack("<BI", 0xFC, len(message) - 1) + message
