"""A device with padding and X-Wing, which shares no code with the daemon. It trusts the relay's roster."""

import base64
import hashlib
import json
import os
import random
import time

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey, MLKEM768PublicKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from websockets.sync.client import connect

VERSION = "messaging/1"
XWING_LABEL = bytes.fromhex("5c2e2f2f5e5c")


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def jcs(value: dict) -> bytes:
    """Returns the canonical JSON of a value with ASCII names and no fractions."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()


def padded(payload: dict) -> bytes:
    text = jcs(payload)
    exponent = len(text).bit_length() - 1
    step = max(256, 2 ** (exponent - exponent.bit_length()))
    return text.ljust(max(512, len(text) + -len(text) % step))


def now() -> int:
    return time.time_ns() // 1_000_000


def ulid() -> str:
    number = now() << 80 | random.getrandbits(80)
    return "".join("0123456789ABCDEFGHJKMNPQRSTVWXYZ"[number >> shift & 31] for shift in range(125, -1, -5))


def public(key: Ed25519PrivateKey | X25519PrivateKey | MLKEM768PrivateKey) -> bytes:
    return key.public_key().public_bytes_raw()


def signed_bytes(domain: str, value: dict) -> bytes:
    return f"{VERSION}/{domain}\n".encode() + jcs(value)


def sign(key: Ed25519PrivateKey, domain: str, value: dict) -> str:
    return encode(key.sign(signed_bytes(domain, value)))


def cipher(ml_kem_secret: bytes, x25519_secret: bytes, epk: bytes, recipient: bytes) -> AESGCM:
    """Applies X-Wing's combiner, and derives an envelope's key."""
    secret = hashlib.sha3_256(ml_kem_secret + x25519_secret + epk + recipient + XWING_LABEL).digest()
    return AESGCM(HKDF(SHA256(), 32, salt=None, info=b"messaging/1/seal-xwing").derive(secret))


def mail(text: str) -> dict:
    return {"kind": "message", "message": {"messageId": ulid(), "role": "ROLE_USER", "parts": [{"text": text}]}}


class Peer:
    """Joins a team as PERSON/script@python, and writes to the founder's terminal."""

    def __init__(self, ticket: str) -> None:
        seed = hashlib.shake_256(os.urandom(32)).digest(96)
        self.ml_kem = MLKEM768PrivateKey.from_seed_bytes(seed[:64])
        self.x25519 = X25519PrivateKey.from_private_bytes(seed[64:])
        self.key = Ed25519PrivateKey.generate()
        self.machine = encode(public(self.key))

        self.ticket = json.loads(decode(ticket.removeprefix("messaging1.")))
        self.team = self.ticket["team"]
        self.socket = connect(self.ticket["relay"], proxy=None)
        challenge = self._next("challenge")
        connection = {"relay": challenge["relay"], "nonce": challenge["nonce"]}
        self._join(connection)

        hello = {"team": self.team, "machine": self.machine, "ts": now()}
        self._say("hello", **hello, sig=sign(self.key, "relay-auth", hello | connection | {"proto": VERSION}))
        self.head = self._next("welcome")["head"]

    def _say(self, kind: str, **members: object) -> None:
        self.socket.send(json.dumps({"t": kind, **members}))

    def _next(self, kind: str) -> dict:
        while (frame := json.loads(self.socket.recv(30)))["t"] != kind:
            assert frame["t"] not in ("nack", "error"), frame
        return frame

    def _join(self, connection: dict) -> None:
        secret = Ed25519PrivateKey.from_private_bytes(decode(self.ticket["secret"]))
        invite = {"team": self.team, "inviteId": self.ticket["inviteId"]}
        self._say("join", req="1", **invite, proof=sign(secret, "invite-join", invite | connection))
        entries = self._next("roster")["entries"]
        self.genesis = entries[0]

        # The classical key is thrown away, so only X-Wing mail opens.
        enc = encode(public(X25519PrivateKey.generate()))
        member = {
            "machine": self.machine,
            "enc": enc,
            "person": self.ticket["person"],
            "role": "member",
            "label": "python",
        }
        claim = invite | {"member": member}
        entry = claim | {
            "v": VERSION,
            "seq": len(entries),
            "prev": encode(hashlib.sha256(jcs(entries[-1])).digest()),
            "op": "invite.redeem",
            "ts": now(),
            "by": self.machine,
            "proof": sign(secret, "invite", claim),
            "xwing": encode(public(self.ml_kem) + public(self.x25519)),
        }
        self._say("roster.append", req="2", entry=entry | {"sig": sign(self.key, "roster", entry)})
        self._next("roster.ok")

    def send(self, payload: dict) -> dict:
        """Sends a message, and returns its envelope."""
        key = decode(self.genesis["xwing"])
        ml_kem_secret, ciphertext = MLKEM768PublicKey.from_public_bytes(key[:1184]).encapsulate()
        ephemeral = X25519PrivateKey.generate()
        x25519_secret = ephemeral.exchange(X25519PublicKey.from_public_bytes(key[1184:]))
        sealing = cipher(ml_kem_secret, x25519_secret, public(ephemeral), key[1184:])

        founder = self.genesis["founder"]
        nonce = os.urandom(12)
        envelope = {
            "v": VERSION,
            "id": ulid(),
            "type": "message",
            "from": {"person": self.ticket["person"], "device": self.machine, "agent": "script"},
            "to": {"person": founder["person"], "device": founder["machine"], "agent": "cli"},
            "class": "contact",
            "realm": self.team,
            "anchor": {"kind": "roster", **self.head},
            "ts": now(),
            "exp": now() + 600_000,
            "enc": "x25519-aes256gcm",
            "epk": encode(public(ephemeral)),
            "xwing": encode(ciphertext),
            "nonce": encode(nonce),
        }
        envelope["body"] = encode(sealing.encrypt(nonce, padded(payload), jcs(envelope)))
        envelope["sig"] = sign(self.key, "envelope", envelope)
        self._say("send", env=envelope)
        return envelope

    def receive(self, kind: str, agent: str | None = None) -> dict:
        """Returns the next payload of this type for `agent`, after checking its signature and its padding."""
        while True:
            header = self._next("deliver")["env"]
            if header["type"] == kind and header["to"].get("agent") == agent:
                break

        sender = header["from"]["device"]
        signature = decode(header.pop("sig"))
        Ed25519PublicKey.from_public_bytes(decode(sender)).verify(signature, signed_bytes("envelope", header))
        self._say("recv.ack", **{"id": header["id"], "from": sender})

        body = decode(header.pop("body"))
        epk = decode(header["epk"])
        x25519_secret = self.x25519.exchange(X25519PublicKey.from_public_bytes(epk))
        opening = cipher(self.ml_kem.decapsulate(decode(header["xwing"])), x25519_secret, epk, public(self.x25519))
        plaintext = opening.decrypt(decode(header["nonce"]), body, jcs(header))

        payload = json.loads(plaintext)
        assert plaintext == padded(payload)
        return payload
