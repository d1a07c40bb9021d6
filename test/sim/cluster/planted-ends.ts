// Planted bugs in the expiry of topics.

import { TopicsState } from "../../../src/engine/topics/mod.ts";
import { replace, type Stall } from "./replace.ts";

/** The bugs by name. */
export const END_BUGS = {
  /** A record does not renew the expiry. */
  expiry_not_renewed: {
    plant: () => {
      const { byId } = TopicsState.prototype;
      return [
        replace(TopicsState.prototype, {
          byId(id) {
            const topic = byId.call(this, id);
            if (topic !== undefined) topic.writtenMs = 1;
            return topic;
          },
        }),
      ];
    },
  },
} satisfies Record<string, Stall>;
