"""Encodes the protobuf fields of OTLP exports."""

KIND_SERVER = 2


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def field(number: int, value: int | str | bytes) -> bytes:
    """Encodes a protobuf field: an integer as a varint, anything else with its length."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    content = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(content)) + content


def fixed64(number: int, value: int) -> bytes:
    return varint(number << 3 | 1) + value.to_bytes(8, "little")


def attributes(number: int, values: dict[str, int | str]) -> bytes:
    pairs = (field(1, key) + field(2, field(3 if isinstance(value, int) else 1, value)) for key, value in values.items())
    return b"".join(field(number, pair) for pair in pairs)
