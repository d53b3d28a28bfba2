import json, socket, sys, typing

def reply(file: typing.TextIO) -> typing.Any:
    kind, text = file.read(1), file.readline().strip()
    if kind in ("-", ""):
        raise OSError(text)
    if kind == "*":
        return [reply(file) for _ in range(int(text))]
    return file.readline().strip() if kind == "$" else text

def call(host: str, port: int, command: str) -> typing.Any:
    with socket.create_connection((host, port), 0.9) as server:
        server.sendall(command.encode() + b"\r\n")
        return reply(server.makefile())

for op in map(json.loads, sys.stdin):
    try:
        master = sys.argv[1:] or call(op["node"], 26379, "SENTINEL get-master-addr-by-name m")
        command = "SADD {key} {value}" if op["op"] == "add" else "SMEMBERS {key}"
        result = {"outcome": "ok", "value": call(master[0], 6379, command.format(**op))}
    except OSError as error:
        result = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(result), flush=True)
