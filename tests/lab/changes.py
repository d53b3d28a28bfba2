"""Makes seeded changes to the path from a to b, while a datagram takes it every 10 ms.

Run it in a lab in virtual time, with a seed. It prints the changes and the arrivals as JSON.
"""

import json
import random
import socket
import subprocess
import sys
import time

GAP = 0.01
SLOT = 3
CHANGES = 6
DELAYS_MS = [23, 61, 152, 404]
PACKETS = round(SLOT * (CHANGES + 1) / GAP)


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def send(start):
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    for number in range(PACKETS):
        # Changes fall between two packets.
        sleep_until(start + (number + 0.55) * GAP)
        sender.sendto(f"{number} {time.monotonic()}".encode(), ("10.77.0.2", 7000))


def receive():
    receiver = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    receiver.bind(("", 7000))
    receiver.settimeout(5)
    arrivals = []
    try:
        while True:
            number, sent = receiver.recv(100).split()
            arrivals.append([int(number), 1e3 * (time.monotonic() - float(sent))])
    except TimeoutError:
        print(json.dumps(arrivals))


def longhaul(*words):
    return subprocess.run(["longhaul", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def draw(rng, delay):
    """Returns the arguments of a change that starts with `delay`, if it has one."""
    kind = rng.choice(["apply", "apply", "set", "timed", "undo", "clear", "replay", "service"])
    if kind == "apply":
        with open("next.csv", "w") as file:
            file.write(f"a,b\n0,{delay}\n0,0\n")
        return ["apply", "next.csv"]
    if kind == "replay":
        steps = [delay, *rng.choices([0, *DELAYS_MS], k=3)]
        with open("trace.csv", "w") as file:
            file.write("time,from,to,delay\n")
            file.writelines(f"{300 * index}ms,a,b,{step}ms\n" for index, step in enumerate(steps))
        return ["replay", "trace.csv"]
    return {
        "set": ["set", "a", "b", "--delay", f"{delay}ms"],
        "timed": ["set", "a", "b", "--delay", f"{delay}ms", "--for", "1s"],
        "service": ["set", "a", "b", "--delay", f"{delay}ms", "--only", "udp:7000"],
        "undo": ["set", "--clear"],
        "clear": ["clear"],
    }[kind]


def main(seed):
    rng = random.Random(seed)
    start = int(time.monotonic()) + 3
    node = ["longhaul", "lab", "exec"]
    receiver = subprocess.Popen([*node, "b", "--", "python3", __file__, "receive"], stdout=subprocess.PIPE)
    sender = subprocess.Popen([*node, "a", "--", "python3", __file__, "send", str(start)])

    changes = []
    for slot in range(1, CHANGES + 1):
        delay = rng.choice(DELAYS_MS)
        words = draw(rng, delay)
        sleep_until(start + slot * SLOT)
        longhaul(*words)
        status = json.loads(longhaul("status", "--json"))["nodes"]["a"]
        packet = round(slot * SLOT / GAP)
        changes.append({"packet": packet, "command": words, "delay_ms": delay, "backend": status["backend"]})

    sender.wait()
    print(json.dumps({"sent": PACKETS, "changes": changes, "arrivals": json.loads(receiver.communicate()[0])}))


if sys.argv[1] == "send":
    send(int(sys.argv[2]))
elif sys.argv[1] == "receive":
    receive()
else:
    main(int(sys.argv[1]))
