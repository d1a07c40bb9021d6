// An application with its token or user, a group without topics, and a consumer's offset.

import { NO_NOTE } from "../../../src/base/model/group-commands.ts";
import { Grant } from "../../../src/server/serving/grant.ts";
import { rightsOf, tokenRights } from "../../../src/server/serving/holders.ts";
import type { Prng } from "../../support/prng.ts";
import type { SimNode } from "../../support/sim/node.ts";
import { claim } from "../shadow.ts";

/** Every application may consume the last one. */
export const TOPICS = ["a.1", "a.2", "b.1", "c", "in"];
const PATTERNS = ["a.*", "a.1", "a.2", "b.*", "c"];
const NO_BYTES = new Uint8Array(0);

/** An application, whose rights an operator changes. */
export class App {
  readonly name: string;
  grant: Grant;
  readonly #prng: Prng;
  #user: string | undefined;
  #changes = 0;
  /** Its worker, and the user as which that has last joined. */
  #worker: { readonly memberId: string; readonly group: string; user?: string } | undefined;
  #offset = -1;

  constructor(number: number, prng: Prng) {
    this.name = `app${number}`;
    this.#prng = prng;
    this.#user = prng.chance(0.4) ? this.name : undefined;
    this.grant = this.#drawGrant();
  }

  #patterns(): string[] {
    return PATTERNS.filter(() => this.#prng.chance(0.4));
  }

  #drawGrant(): Grant {
    const own = `${this.name}.*`;
    if (this.#user === undefined)
      return new Grant(tokenRights("write", [own, "in", ...this.#patterns()]));
    const write = this.#prng.chance(0.5) ? [own, ...this.#patterns()] : [];
    const topics = { read: [], consume: ["in"], produce: this.#patterns(), write, full: [] };
    return new Grant(rightsOf({ name: this.#user, topics }));
  }

  /** Draws new rights, or gives the application a new user with the same ones. */
  change(): string {
    const { rights } = this.grant;
    const isRenamed = this.#prng.chance(0.3);
    if (isRenamed) this.#user = `${this.name}-${++this.#changes}`;
    const keepsRights = isRenamed && rights.user !== undefined;
    this.grant = keepsRights
      ? new Grant(rightsOf({ name: this.#user, topics: rights.topics }))
      : this.#drawGrant();
    return `${this.name} is ${this.#user ?? "a token"} with ${JSON.stringify(this.grant.rights.topics)}`;
  }

  /** Its worker joins again and its consumer commits. Both must find what they had, and so must a further worker of its user. */
  work(node: SimNode): string {
    const { kafkaGroups } = node.broker;
    const { scope, user, produced } = this.grant;
    const client = { scope, user, produced, topics: this.grant.topicsOf("consume") };
    const name = `${this.name}-workers`;
    const known = this.#worker;
    if (user !== undefined && known?.user === user) {
      const { id, isCovered } = kafkaGroups.find(name, client, { topics: [], isJoining: true });
      claim(id === known.group && isCovered, `A new worker of ${user} is parted from its group`);
    }
    const member = { memberId: known?.memberId ?? "", instanceId: undefined };
    const request = {
      ...{ ...member, group: name, freshId: `${name}-1`, clientId: "", clientHost: "" },
      ...{ mustRepeat: false, canSkipAssignment: false, sessionMs: 600_000, rebalanceMs: 600_000 },
      ...{ protocolType: "connect", protocols: [{ name: "default", metadata: NO_BYTES }] },
    };
    const joined = node.wait(kafkaGroups.join(request, client));
    claim(joined.ok, `The worker of ${this.name} is parted from its group: ${joined.error}`);
    const { memberId, generation } = joined.value;
    const self = { memberId, instanceId: undefined };
    const group = kafkaGroups.find(name, client, { member: self }).id;
    node.good(kafkaGroups.sync({ ...self, group, generation, assignments: [] }));
    this.#worker = { memberId, group, user };

    const found = kafkaGroups.find(this.name, client, { topics: ["in"] });
    const [{ nextOffset = -1 } = {}] = kafkaGroups.positions(found.name, "in");
    claim(nextOffset === this.#offset, `${this.name} is parted from its offset`);
    const position = { topic: "in", partition: 0, nextOffset: ++this.#offset, ...NO_NOTE };
    const caller = { group: found.id, generation: -1, memberId: "", instanceId: undefined };
    node.good(kafkaGroups.commit(caller, [position]));
    return `${this.name} works in ${group}`;
  }
}
