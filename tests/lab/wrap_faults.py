"""Causes faults under `longhaul wrap`, and checks what a client sees.

`machine SCENARIO OPTION...` starts the servers, and then this file under `wrap` with the options.
"""

import contextlib
import json
import socket
import ssl
import subprocess
import sys
import threading
import time

PORT, TLS_PORT = 8443, 8444
PAY, MAIL, LOCAL = "127.0.0.2", "127.0.0.3", "127.0.0.1"
FAULTS = [(["partition"], "connect"), (["partition", "--hang"], "read"), (["reject"], "refused")]


def longhaul(*words):
    return subprocess.run(["./longhaul", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def echo(connection):
    with connection, contextlib.suppress(ConnectionError):
        while data := connection.recv(100):
            with open("received", "ab") as file:
                file.write(data)
            connection.sendall(data)


def secure_echo(connection):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("server.pem", "key.pem")
    echo(context.wrap_socket(connection, server_side=True))


def serve(port, answer=echo):
    listener = socket.create_server(("0.0.0.0", port))

    def accept():
        while True:
            threading.Thread(target=answer, args=(listener.accept()[0],), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return listener.getsockname()[1]


def exchange(connection):
    connection.sendall(b"x")
    assert connection.recv(1) == b"x"


def ask(host, patience=30, port=PORT):
    """Returns the seconds of a request, or the step that failed."""
    step, start = "connect", time.monotonic()
    try:
        with socket.create_connection((host, port), patience) as connection:
            step = "read"
            exchange(connection)
    except TimeoutError:
        return step
    except ConnectionRefusedError:
        return "refused"
    return time.monotonic() - start


def is_received(word):
    with open("received", "rb") as file:
        return word in file.read()


def affected():
    return json.loads(longhaul("status", "--json"))["faults"][-1]["affected"]


def assert_hangs(connection, word, seconds):
    """Checks that the server gets `word` at once, and that its reply waits for `heal`."""
    connection.settimeout(seconds)
    connection.sendall(word)
    try:
        raise AssertionError(connection.recv(9))
    except TimeoutError as error:
        assert error.errno is None, "the kernel has given up"
    while not is_received(word):
        time.sleep(0.01)

    longhaul("heal")
    # After 7 s, the next retransmission is more than 5 s away.
    connection.settimeout(4)
    assert connection.recv(9) == word
    connection.close()


def hang():
    for word, sides, seconds in [(b"default", [], 7), (b"named", ["client", "server"], 0.5)]:
        connection = socket.create_connection((LOCAL, PORT), 30)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 3000)
        exchange(connection)
        longhaul("partition", *sides, "--hang")
        assert_hangs(connection, word, seconds)

    for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
        context = ssl.create_default_context(cafile="server.pem")
        context.maximum_version = version
        longhaul("partition", "--hang")
        plain = socket.create_connection((LOCAL, TLS_PORT), 30)
        assert_hangs(context.wrap_socket(plain, server_hostname="localhost"), version.name.encode(), 0.5)


def hosts():
    # Each case has a host of its own, as the connections of the previous one may still be closing.
    cases = [(LOCAL, "localhost", ["partition"], "connect")]
    for port in ["", f":{PORT}"]:
        for fault, expected in FAULTS:
            host = f"127.0.1.{len(cases)}"
            cases.append((host, host + port, fault, expected))

    for host, selector, fault, expected in cases:
        longhaul(*fault, "--only", selector)
        assert (type(ask(MAIL)), affected()) == (float, 0), (fault, selector)
        assert ask(host, 30 if fault == ["reject"] else 0.5) == expected, (fault, selector)
        assert affected() > 0, (fault, selector)
        longhaul("heal", "--only", selector)
        assert type(ask(host)) is float, (fault, selector)

    # The rules of a host and of a port add up, and `heal` ends only the fault that it names.
    longhaul("set", "--only", PAY, "--rtt", "+200ms")
    longhaul("set", "--only", str(PORT), "--rtt", "+20ms")
    assert ask(PAY) >= 0.44
    assert 0.04 <= min(ask(MAIL) for _ in range(10)) < 0.2
    longhaul("partition", "--except", PAY)
    longhaul("reject", "--only", PAY)
    longhaul("heal", "--only", PAY)
    assert (type(ask(PAY)), ask(MAIL, 0.5)) == (float, "connect")
    longhaul("heal")


def idle():
    """Follows each exchange, whose acknowledgement is still to come, by a fault without traffic."""
    connection = socket.create_connection((LOCAL, PORT), 30)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
        connection.setsockopt(socket.IPPROTO_TCP, option, 1)
    for number in range(25):
        exchange(connection)
        exchange(connection)
        longhaul("set", "--rtt", "+2ms", "--tag=1")
        time.sleep(1.2 if number == 0 else 0.05)
        longhaul("set", "--clear", "--tag=1")
        assert affected() == 0, number

    longhaul("set", "--rtt", "+2ms")
    exchange(connection)
    assert affected() >= 2


def daemon():
    with open("daemon") as file:
        ask(LOCAL, port=int(file.read()))


def itself():
    ask(LOCAL, port=serve(0))
    ask(LOCAL)


def machine(scenario, *options):
    serve(PORT)
    if scenario == "hang":
        request = "req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out server.pem -subj /CN=localhost"
        subprocess.run(["openssl", *request.split()], check=True, capture_output=True)
        serve(TLS_PORT, secure_echo)
    with open("daemon", "w") as file:
        file.write(str(serve(0)))
    # The scenarios compare the counts of their faults, and some expect none.
    longhaul("wrap", "--require-traffic=no", "--tolerance=1min", *options, "--", sys.executable, __file__, scenario)


globals()[sys.argv[1]](*sys.argv[2:])
