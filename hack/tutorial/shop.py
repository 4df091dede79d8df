#!/bin/python3
"""The program of the procedure in serve_test.go. It reads, writes, counts and watches until the key shop/stop exists.

It retries nothing, so a failed call ends it, and its container is restarted.
"""

import os
import signal
import socket
import threading
import time

import consul


def increment(kv: consul.api.kv.KV) -> None:
    while True:
        _, entry = kv.get("shop/visits")
        visits, index = (int(entry["Value"]), entry["ModifyIndex"]) if entry else (0, 0)
        if kv.put("shop/visits", str(visits + 1), cas=index):
            return


def write_and_read(kv: consul.api.kv.KV, value: str) -> None:
    key = f"shop/pods/{socket.gethostname()}"
    assert kv.put(key, value)
    _, entry = kv.get(key)
    assert entry["Value"].decode() == value, f"wrote {value}, but read {entry}"


def watch_until_stop(stopped: threading.Event) -> None:
    kv = consul.Consul().kv
    index, last = None, 0
    while not stopped.is_set():
        index, entries = kv.get("shop/", recurse=True, index=index)
        values = {entry["Key"]: entry["Value"] for entry in entries or []}

        visits = int(values.get("shop/visits", 0))
        assert visits >= last, f"the counter went back from {last} to {visits}"
        last = visits
        if "shop/stop" in values:
            stopped.set()


def exit_on_failure(failure: threading.ExceptHookArgs) -> None:
    print("the watch failed:", repr(failure.exc_value), flush=True)
    os._exit(1)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # process 1 has no default action
    threading.excepthook = exit_on_failure
    stopped = threading.Event()
    threading.Thread(target=watch_until_stop, args=[stopped], daemon=True).start()

    kv = consul.Consul().kv
    rounds, longest = 0, 0.0
    while not stopped.wait(0.2):
        began = time.monotonic()
        increment(kv)
        rounds += 1
        write_and_read(kv, str(rounds))
        longest = max(longest, time.monotonic() - began)

    print(f"counted {rounds} times; the longest round took {longest:.1f} s", flush=True)
    signal.pause()


main()
