// Control of this process's listening socket through system calls: finding it by its port, counting its connections,
// and stopping it from accepting new ones.

import { afterEach, expect, test } from "bun:test";
import { Listener } from "../../../../src/adapters/io/mod.ts";

const isLinux = process.platform === "linux";
let server: Bun.Server<undefined> | undefined;
afterEach(async () => {
  await server?.stop(true);
});

const serve = (hostname: string): { readonly port: number; readonly url: string } => {
  server = Bun.serve({ hostname, port: 0, fetch: () => new Response("here") });
  return { port: server.port ?? 0, url: server.url.href };
};

const REQUEST = "GET / HTTP/1.1\r\nHost: here\r\n\r\n";

/** Opens a connection and waits for its first reply. Before that reply, the server may not have accepted the connection. */
async function connect(hostname: string, port: number) {
  const answers: string[] = [];
  const socket = await Bun.connect({
    hostname,
    port,
    socket: { data: (_, bytes) => void answers.push(bytes.toString()) },
  });
  const ask = async (): Promise<string> => {
    const before = answers.length;
    socket.write(REQUEST);
    while (answers.length === before) await Bun.sleep(2);
    return answers.at(-1)?.split("\r\n")[0] ?? "";
  };
  expect(await ask()).toBe("HTTP/1.1 200 OK");
  return { ask, answers, port: socket.localPort, end: () => socket.end() };
}

const find = (port: number): Listener => {
  const listener = Listener.find(port);
  if (listener === undefined) throw new Error(`Something listens at ${port}`);
  return listener;
};

test.skipIf(!isLinux).each(["127.0.0.1", "::1", "0.0.0.0"])(
  "while %s accepts no connections, existing ones are served and new ones wait until it accepts them again",
  async (hostname) => {
    const { port } = serve(hostname);
    const listener = find(port);
    const client = hostname === "0.0.0.0" ? "127.0.0.1" : hostname;
    const earlier = await connect(client, port);

    expect(listener.setAccepting(false)).toBe(true);
    let isIn = false;
    const later = connect(client, port).then((connection) => {
      isIn = true;
      return connection;
    });
    await Bun.sleep(300);
    expect(isIn).toBe(false);
    expect(await earlier.ask()).toBe("HTTP/1.1 200 OK");

    expect(listener.setAccepting(true)).toBe(true);
    for (const connection of [earlier, await later, await connect(client, port)]) connection.end();
  },
);

test.skipIf(!isLinux)("connections are counted approximately", async () => {
  const { port } = serve("127.0.0.1");
  const listener = find(port);
  const before = listener.connections();
  const open = await Promise.all(Array.from({ length: 100 }, () => connect("127.0.0.1", port)));

  // Each connection counts twice, because the test's process holds both of its ends.
  expect(listener.connections() - before).toBeWithin(190, 211);
  expect(listener.descriptorsMax).toBeGreaterThan(200);
  for (const connection of open) connection.end();
});

test.skipIf(!isLinux)("sendContinue() reaches only the client with the given port", async () => {
  const { port } = serve("127.0.0.1");
  const listener = find(port);
  const [client, other] = [await connect("127.0.0.1", port), await connect("127.0.0.1", port)];
  const toldTo = ({ answers }: typeof client): number =>
    answers.filter((answer) => answer.startsWith("HTTP/1.1 100 Continue")).length;

  for (let times = 1; times <= 2; times++) {
    listener.sendContinue("127.0.0.1", client.port);
    while (toldTo(client) < times) await Bun.sleep(2);
  }
  client.end();
  await Bun.sleep(20);
  // The new connection may have the same file descriptor as the closed one.
  const next = await connect("127.0.0.1", port);
  listener.sendContinue("127.0.0.1", client.port);
  await Bun.sleep(20);

  expect([toldTo(client), toldTo(other), toldTo(next)]).toEqual([2, 0, 0]);
  other.end();
  next.end();
});

test.skipIf(!isLinux)(
  "a new server can take over the port repeatedly without refused connections",
  async () => {
    const listen = (name: string, port: number, reusePort: boolean) =>
      Bun.serve({ hostname: "127.0.0.1", port, reusePort, fetch: () => new Response(name) });
    let current = listen("0", 0, false);
    const port = current.port ?? 0;
    const listener = find(port);
    const answers = new Map<string, number>();
    const ask = async (): Promise<string> => {
      const reply = await fetch(`http://127.0.0.1:${port}`, { keepalive: false });
      return await reply.text();
    };
    let isOver = false;
    const clients = Array.from({ length: 8 }, async () => {
      while (!isOver) {
        const name = await ask();
        answers.set(name, (answers.get(name) ?? 0) + 1);
      }
    });

    for (const name of ["1", "2", "3", "4"]) {
      const former = current;
      expect(listener.share()).toBe(true);
      current = listen(name, port, true);
      expect(listener.preferNew()).toBe(true);
      const seen = await Promise.all(Array.from({ length: 40 }, ask));
      expect(new Set(seen)).toEqual(new Set([name]));
      await former.stop(false);
    }
    expect(() => listen("somebody else", port, false)).toThrow();
    isOver = true;
    await Promise.all(clients);
    expect([...answers.keys()].toSorted()).toContain("4");
    await current.stop(true);
  },
);

test("find() returns undefined if no socket listens on the port, or if system calls are not available", () => {
  const { port } = serve("127.0.0.1");
  const noLibc = (): never => {
    throw new Error("No C here");
  };

  expect(Listener.find(1)).toBeUndefined();
  expect(Listener.find(port, noLibc)).toBeUndefined();
});
