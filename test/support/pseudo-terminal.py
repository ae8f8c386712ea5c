"""Runs a command in a pseudo-terminal, prints its pid, and copies its output. Needs Linux.

It types what arrives on stdin. When stdin ends, this closes the terminal, and prints "closed". It then waits for all descendants, also for
orphans, and prints their exit codes to stderr as a JSON list. A negative code is a signal.
"""
import ctypes
import os
import pty
import select
import sys

PR_SET_CHILD_SUBREAPER = 36
ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])

print(pid, flush=True)
try:
    while True:
        if terminal in select.select([0, terminal], [], [])[0]:
            os.write(1, os.read(terminal, 65536))
        if select.select([0], [], [], 0)[0]:
            keys = os.read(0, 1024)
            if not keys:
                break
            os.write(terminal, keys)
except OSError:
    # The command has redirected all its streams, as nohup does.
    sys.stdin.read()
os.close(terminal)
print("\nclosed", flush=True)

codes = []
try:
    while True:
        codes.append(os.waitstatus_to_exitcode(os.wait()[1]))
except ChildProcessError:
    print(codes, file=sys.stderr)
