// The driver of the JavaScript client. `drivers.ts` describes its commands.

import { createInterface } from "node:readline";
import { Ayder, AyderError, type Transaction } from "../../../src/client/mod.ts";
import type { Command } from "./drivers.ts";

const clients = new Map<string, Ayder>();
const services = new Map<string, { readonly stop: () => Promise<void> }>();
const gates = new Map<string, { permits: number; readonly waiting: (() => void)[] }>();
const quiet = (): void => undefined;
const say = (line: object) => process.stdout.write(`${JSON.stringify(line)}\n`);

function allow(name: string, permits: number): void {
  const gate = gates.get(name);
  if (gate === undefined) throw new Error(`Nothing runs on ${name}`);
  for (gate.permits += permits; gate.permits > 0 && gate.waiting.length > 0; gate.permits--)
    gate.waiting.shift()?.();
}

function serve(ayder: Ayder, command: Command & { op: "work" | "consume" }): Promise<void> {
  const { id, name, op, leaseMs = 60_000, permits = Number.POSITIVE_INFINITY } = command;
  const waiting: (() => void)[] = [];
  gates.set(name, { permits, waiting });
  const handle = async (item: number, txn: Transaction): Promise<void> => {
    say({ id, item });
    await new Promise<void>((resolve) => {
      waiting.push(resolve);
      allow(name, 0);
    });
    if (item > 0) txn.add(`${name}/sum`, item).add(`${name}/javascript`);
  };
  const service =
    op === "work"
      ? ayder.work(
          name,
          "g",
          async (job, txn) => {
            await handle(job.json(), txn);
            if (job.json<number>() < 0) await job.reject("Negative");
          },
          { concurrency: 8, leaseMs, onError: quiet },
        )
      : ayder.consume(
          name,
          "g",
          async (messages, txn) => {
            for (const message of messages) await handle(message.json(), txn);
          },
          { sessionMs: leaseMs, onError: quiet },
        );
  services.set(name, service);
  return service.done;
}

async function run(ayder: Ayder, command: Command): Promise<unknown> {
  const { id, name } = command;
  let count = 0;
  switch (command.op) {
    case "produce":
      return await Promise.all(
        command.values.map(async (value) => (await ayder.produce(name, value)).offset),
      );
    case "transact":
      await ayder.transact((txn) =>
        txn.produce(name, command.value).add(`${name}/sum`, command.value),
      );
      return;
    case "add":
      return await ayder.keys.add(`${name}/sum`, command.value);
    case "claim":
      return (await ayder.keys.put(`${name}/key`, 1, { cas: 0 })).cas;
    case "deleteTopic":
      return await ayder.topics.delete(name);
    case "tail":
      for await (const message of ayder.tail(name, { from: command.from })) {
        say({ id, item: message.json() });
        if (++count === command.count) break;
      }
      return;
    case "watch":
      for await (const event of ayder.keys.watch(name, { from: "start" })) {
        if (event.kind !== "put") continue;
        say({ id, item: event.entry.json() });
        if (++count === command.count) break;
      }
      return;
    case "work":
    case "consume":
      return await serve(ayder, command);
    case "allow":
      return allow(name, command.permits);
    case "stop":
      return await services.get(name)?.stop();
  }
}

function failureOf(error: unknown): object {
  if (!(error instanceof AyderError)) return { message: String(error) };
  const { message, code, status, isRetriable, isOutcomeUnknown } = error;
  return { message, code, status, isRetriable, isOutcomeUnknown };
}

for await (const line of createInterface(process.stdin)) {
  const command: Command = JSON.parse(line);
  const { id, settings } = command;
  const key = JSON.stringify(settings);
  const ayder = clients.get(key) ?? new Ayder({ ...settings, onWarning: quiet });
  clients.set(key, ayder);
  run(ayder, command).then(
    (result) => say({ id, result: result ?? null }),
    (error) => say({ id, error: failureOf(error) }),
  );
}
// The driver must not outlive its test.
process.exit(0);
