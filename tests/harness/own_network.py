"""Network namespaces, for tests of default ports and of remote clients."""

import ctypes
import fcntl
import os
import socket
import struct

CLONE_NEWNET = 0x40000000
CLONE_NEWUSER = 0x10000000
# A further address in the namespace. A server treats a client that connects to it as remote.
OUTSIDE_ADDRESS = "192.0.2.10"


def enter_own_network():
    """Gives this process, which must have one thread, a loopback device of its own. False if the machine forbids that."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET if os.geteuid() == 0 else CLONE_NEWNET | CLONE_NEWUSER) != 0:
        return False
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        request = struct.pack("16sH14x", b"lo", 0x1 | 0x40)  # IFF_UP | IFF_RUNNING
        fcntl.ioctl(control, 0x8914, request)  # SIOCSIFFLAGS
        request = struct.pack("16sH2x4s16x", b"lo:outside", socket.AF_INET, socket.inet_aton(OUTSIDE_ADDRESS))
        fcntl.ioctl(control, 0x8916, request)  # SIOCSIFADDR
    return True
