// The webhooks that a node receives at the moment, and what became of their requests.

import type { Hook } from "../../base/config/mod.ts";

/** Why the request of a hook was refused. The names are labels of metrics. */
export type HookFault = "signature" | "age" | "body" | "crowded" | "not_stored";

/** The requests of one hook since the node started. */
export class HookCounts {
  readonly sinceMs = Date.now();
  /** The Unix time of the last accepted request. */
  acceptedMs: number | undefined;
  stored = 0;
  repeats = 0;
  /** The repeats whose body is not the stored one. */
  differing = 0;
  readonly refused: Record<HookFault, number> = {
    signature: 0,
    age: 0,
    body: 0,
    crowded: 0,
    not_stored: 0,
  };
  /** The refusals since the last accepted request or handshake: their number, and the message and Unix time of the last. */
  streak: { readonly count: number; readonly message: string; readonly atMs: number } | undefined;
  /** Unlike `streak`, it outlasts an accepted request. */
  lastRefusal: { readonly message: string; readonly atMs: number } | undefined;
  /** The Unix time of the last event that was refused for its known id. Accepted requests do not show that this is mended. */
  reusedIdMs: number | undefined;

  accept(isRepeat: boolean, differs = false): void {
    if (differs) this.differing += 1;
    if (isRepeat) this.repeats += 1;
    else this.stored += 1;
    this.acceptedMs = Date.now();
    this.streak = undefined;
  }

  /** A signed handshake proves the secret. Discord sends one beside each wrong signature with which it tests a hook. */
  greet(): void {
    this.streak = undefined;
  }

  noteReusedId(): void {
    this.differing += 1;
    this.reusedIdMs = Date.now();
  }

  refuse(fault: HookFault, message: string): void {
    this.refused[fault] += 1;
    this.streak = { count: (this.streak?.count ?? 0) + 1, message, atMs: Date.now() };
    this.lastRefusal = this.streak;
  }
}

/** The configured hooks by name. A reload replaces them. */
export class Hooks {
  all: readonly Hook[] = [];
  counts: ReadonlyMap<string, HookCounts> = new Map();
  #byName: ReadonlyMap<string, Hook> = new Map();

  constructor(hooks: readonly Hook[]) {
    this.use(hooks);
  }

  get(name: string): Hook | undefined {
    return this.#byName.get(name);
  }

  use(hooks: readonly Hook[]): void {
    // An operator who has changed a hook has answered its problem.
    for (const hook of hooks) {
      const counts = this.counts.get(hook.name);
      if (counts && !Bun.deepEquals(hook, this.get(hook.name))) counts.reusedIdMs = undefined;
    }
    this.all = hooks;
    this.#byName = new Map(hooks.map((hook) => [hook.name, hook]));
    this.counts = new Map(
      hooks.map(({ name }) => [name, this.counts.get(name) ?? new HookCounts()]),
    );
  }
}
