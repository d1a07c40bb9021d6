// The rights of the two teams of a seed: tokens, or users with drawn rights who both consume one topic.
// Judges that team B changes nothing beyond its own rights.

import { deepStrictEqual } from "node:assert";
import type { Prng } from "../../support/prng.ts";
import type { Clients } from "./clients.ts";
import type { Listeners } from "./node.ts";
import { TOPICS } from "./values.ts";

/** Team A's topics begin with this. */
export const TEAM_TOPIC = "team";
/** The topic that both users consume. */
export const SHARED_TOPIC = "shared";
/** The token that creates what team B may not. */
export const OPERATOR = "O";

/** The topics and namespaces that are drawn. */
const DRAWN = [...TOPICS, "k", "x*", "n*"];
const RIGHTS = ["admin", "admin", "admin", "write", "consume", "consume", "produce", "read"];
const GROUPS = [undefined, ["g", "k", "x"], ["q", "redrive", "x*"], ["g", "q", "k", "x"]];
const PARTITIONS = ["0", "1"];

/** A hook writes by its own secret, whatever its sender's rights are. */
const isOfClient = (record: unknown): boolean =>
  (record as { headers?: Record<string, string> }).headers?.["ayder-hook"] === undefined;

/** What the teams may do. */
export interface Teams {
  readonly settings: Readonly<Record<string, string>>;
  /** Team B's right on each name or prefix. Undefined: both teams are tokens with `admin`. */
  readonly rights?: ReadonlyMap<string, string>;
  /** Team B's `groups`. */
  readonly groups?: readonly string[] | undefined;
}

/** Draws the rights of both teams. */
export function drawTeams(prng: Prng): Teams {
  if (prng.chance(0.4))
    return { settings: { RF_BEARER_TOKENS: `A@admin=${TEAM_TOPIC}*,B@admin=${DRAWN.join("+")}` } };
  const pick = <T>(items: readonly T[]): T => items[prng.below(items.length)] as T;
  // One user in five writes nothing, and so is a scope of its own.
  const pool = prng.chance(0.2) ? ["consume"] : RIGHTS;
  const rights = new Map(DRAWN.map((name) => [name, pick(pool)])).set(SHARED_TOPIC, "consume");
  if (prng.chance(0.4)) rights.set("*", "read");
  const groups = pick(GROUPS);
  const users = {
    A: { secret: "A", admin: [`${TEAM_TOPIC}*`], consume: [SHARED_TOPIC] },
    B: { secret: "B", groups, ...Object.groupBy(rights.keys(), (name) => `${rights.get(name)}`) },
  };
  const settings = {
    RF_BEARER_TOKENS: `${OPERATOR}@admin=${[...DRAWN, SHARED_TOPIC].join("+")}`,
    RF_USERS: JSON.stringify(users),
  };
  return { settings, rights, groups };
}

/**
 * Creates the shared topic and a key. Returns a function that throws if team B has deleted records without `admin`, added
 * records without `produce`, or changed keys without `write`. @param leader Returns the listeners of the leader.
 */
export async function watchRights({ rights }: Teams, clients: Clients, leader: () => Listeners) {
  if (rights === undefined) return async (): Promise<void> => undefined;
  const http = (method: string, path: string, more: object) =>
    clients.call(leader(), { method, path, token: OPERATOR, ...more }) as Promise<
      Record<string, unknown[] | undefined> | undefined
    >;
  await http("POST", "/broker/topics", { body: { name: SHARED_TOPIC, partitions: 2 } });
  const produce = [0, 0, 1].map((partition) => ({ topic: SHARED_TOPIC, partition, value: 1 }));
  const kv = [{ op: "put", key: "n/k", value: "1" }];
  await http("POST", "/broker/txn", { body: { produce, kv } });

  const has = (name: string, ...wanted: string[]) => wanted.includes(`${rights.get(name)}`);
  const places = [...TOPICS, SHARED_TOPIC]
    .filter((topic) => !has(topic, "admin"))
    .flatMap((topic) => PARTITIONS.map((partition) => ({ topic, partition, group: "none" })));
  const view = async () => ({
    keys: (await http("GET", "/kv/:namespace", { params: { namespace: "n" } }))?.["keys"],
    pages: await Promise.all(
      places.map((params) =>
        http("GET", "/broker/consume/:topic/:group/:partition", { params, query: { offset: 0 } }),
      ),
    ),
  });
  const before = await view();

  return async (): Promise<void> => {
    const after = await view();
    if (!has("n*", "write", "admin"))
      deepStrictEqual(after.keys, before.keys, "Team B has changed keys beyond its rights");
    for (const [i, { topic }] of places.entries()) {
      const [old, now] = [before, after].map(({ pages }) =>
        pages[i]?.["messages"]?.filter(isOfClient),
      );
      if (old === undefined) throw new Error(`The operator cannot read the topic ${topic}`);
      // Dead letters need no right of the worker.
      const mayGrow = topic === "dead" || has(topic, "produce", "write");
      const kept = mayGrow ? now?.slice(0, old.length) : now;
      deepStrictEqual(kept, old, `Team B has changed the topic ${topic} beyond its rights`);
    }
  };
}
