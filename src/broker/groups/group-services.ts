// Connects the parts of the broker that decide about consumer groups.

import { encodeText } from "../../lib/bytes.ts";
import { KEYED_NO_TOPIC } from "../../model/keyed-commands.ts";
import type { Replica } from "../../replica/mod.ts";
import type { ControlLimits } from "../controls.ts";
import type { BrokerTuning } from "../tuning.ts";
import { ClassicCoordinator } from "./classic-coordinator.ts";
import { Coordinator } from "./coordinator.ts";
import { GroupChanges, type RangeOf } from "./group-changes.ts";
import { GroupCommits } from "./group-commits.ts";
import { GroupMembers } from "./group-members.ts";
import { GroupRounds } from "./group-rounds.ts";
import { GroupStore } from "./group-store.ts";
import { KafkaGroups } from "./kafka-groups.ts";

/** Creates the services of consumer groups for one replica. */
export function groupServicesOf(
  replica: Replica,
  { groupsMax, groupIdleMsMax, waitingMax }: ControlLimits,
  tuning: BrokerTuning,
  rangeOf: RangeOf,
) {
  const store: GroupStore = new GroupStore(replica, (place) =>
    place.topicId === KEYED_NO_TOPIC
      ? classic.group(place.group)?.image()
      : coordinator.image(place),
  );
  const coordinator = new Coordinator((place) => store.changed(place));
  const memberBytesMax = Math.min(tuning.memberBytesMax, GroupStore.valueBytesMax(replica));
  const classic = new ClassicCoordinator(
    { ...tuning, memberBytesMax },
    {
      changed: (group) => store.changed({ topicId: KEYED_NO_TOPIC, group }),
      hasPositions: (group) => hasPositions(replica, encodeText(group)),
    },
  );
  const commits = new GroupCommits(replica, groupsMax);
  const rounds = new GroupRounds(replica, commits, classic, groupIdleMsMax, tuning);
  const members = new GroupMembers(
    { replica, commits, rounds, coordinator, classic, store },
    tuning,
  );
  const changes = new GroupChanges(replica, commits, rounds, members, rangeOf, waitingMax);
  const kafka = new KafkaGroups(
    { replica, commits, rounds, members, classic, store, waitingMax },
    tuning,
  );
  return { commits, rounds, members, changes, kafka };
}

function hasPositions({ state }: Replica, group: Uint8Array): boolean {
  for (const { id } of state.topics()) for (const _ of state.groups.named(id, group)) return true;
  return false;
}
