// Tests Redis through a longhaul lab. Copy `startLab` and `start` into your own tests.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { promisify } from "node:util";

test("a partition delays the answer until it is healed", async (t) => {
  const lab = await startLab(t, "lab.yaml");
  await using socket = connect(await lab.port("app", "db", 6379), "127.0.0.1");
  const read = (ms) => once(socket, "data", { signal: AbortSignal.timeout(ms) });
  const begin = performance.now();
  socket.write("PING\r\n");
  await read(30_000);
  assert.ok(performance.now() - begin >= 80);

  await lab.call("partition", "app", "db");
  socket.write("PING\r\n");
  await assert.rejects(read(1000), { name: "AbortError" });
  const [answer] = await Promise.all([read(30_000), lab.call("heal")]);
  assert.equal(String(answer), "+PONG\r\n");
});

/** Starts a lab that ends with the test, and fails the test if delays were missing. */
async function startLab(t, file) {
  const holder = start(["lab", "up", file, "--json", "--until-eof"], process.env);
  const env = { ...process.env, LONGHAUL_LAB: (await holder.read()).lab };
  const forwarders = [];
  t.after(async () => {
    forwarders.forEach(({ child }) => child.kill());
    holder.child.stdin.end();
    assert.deepEqual((await holder.read()).findings, []);
  });
  return {
    /** Runs any longhaul command on the lab. */
    call: (...args) => promisify(execFile)("longhaul", args, { env }),
    /** Returns a local port that leads to a port of `node`, by the path from `source`. */
    async port(source, node, port) {
      const forwarder = start(["lab", "forward", "--client", source, `0:${node}:${port}`, "--json"], env);
      forwarders.push(forwarder);
      return (await forwarder.read()).ports[0].port;
    },
  };
}

/** Starts a longhaul command that prints lines of JSON. */
function start(args, env) {
  const child = spawn("longhaul", args, { env, stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  async function read() {
    const { value, done } = await lines.next();
    assert.ok(!done, `longhaul ${args.join(" ")} has exited`);
    return JSON.parse(value);
  }
  return { child, read };
}
