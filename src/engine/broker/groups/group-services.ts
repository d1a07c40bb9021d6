// Connects the parts of the broker that decide about consumer groups.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { KEYED_NO_TOPIC } from "../../../base/model/keyed-commands.ts";
import { hasName, partsOfName, type Scope } from "../../../base/model/scopes.ts";
import type { Shares } from "../../../base/model/shares.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { ControlLimits } from "../controls.ts";
import type { RecordReads } from "../record-reads.ts";
import type { BrokerTuning } from "../tuning.ts";
import { Coordinator } from "./coordinator.ts";
import { GivenPages } from "./given-pages.ts";
import { GroupChanges } from "./group-changes.ts";
import { GroupCommits } from "./group-commits.ts";
import { GroupMembers } from "./group-members.ts";
import { GroupRounds, type RangeOf } from "./group-rounds.ts";
import { GroupStore } from "./group-store.ts";
import { KafkaCoordinator } from "./kafka-coordinator.ts";
import { KafkaGroups } from "./kafka-groups.ts";
import type { Catalog } from "./partition-sets.ts";

/** Creates the services of consumer groups for one replica. */
export function groupServicesOf(
  replica: Replica,
  { groupsMax, groupIdleMsMax, waitingMax }: ControlLimits,
  shares: Shares,
  tuning: BrokerTuning,
  records: RecordReads,
) {
  const rangeOf: RangeOf = (topicId, partition) => records.range(topicId, partition);
  const store: GroupStore = new GroupStore(replica, tuning.groupStepBytes, (place) =>
    place.topicId === KEYED_NO_TOPIC
      ? kafkaCoordinator.group(place.group)?.image()
      : coordinator.image(place),
  );
  const coordinator = new Coordinator((place) => store.changed(place));
  const memberBytesMax = Math.min(tuning.memberBytesMax, GroupStore.valueBytesMax(replica));
  const kafkaCoordinator: KafkaCoordinator = new KafkaCoordinator(
    { ...tuning, memberBytesMax },
    {
      changed: (group) => store.changed({ topicId: KEYED_NO_TOPIC, group }),
      hasPositions: (id) =>
        hasPositions(replica, encodeText(partsOfName(id).name), kafkaCoordinator.scopeOf(id)),
      catalog: catalogOf(replica),
      shares,
    },
  );
  const commits = new GroupCommits(replica, shares, groupsMax, tuning.groupNotesBytesMax);
  const rounds = new GroupRounds(
    replica,
    commits,
    kafkaCoordinator,
    rangeOf,
    groupIdleMsMax,
    tuning,
  );
  const members = new GroupMembers(
    { replica, commits, rounds, coordinator, kafka: kafkaCoordinator, store, shares },
    tuning,
  );
  const given = new GivenPages(replica, commits, records, tuning);
  const changes = new GroupChanges(replica, commits, rounds, members, given, rangeOf, waitingMax);
  const kafka = new KafkaGroups(
    { replica, commits, rounds, members, kafka: kafkaCoordinator, store, waitingMax },
    tuning,
  );
  return { commits, rounds, members, given, changes, kafka };
}

function catalogOf(replica: Replica): Catalog {
  const readable = (topic: Topic | undefined): Topic | undefined =>
    topic?.mode === "rocket" ? undefined : topic;
  return {
    byName: (name) => readable(replica.state.byName(name)),
    byId: (id) => readable(replica.state.byId(id)),
    after: (id) =>
      id >= replica.state.topicIdMax
        ? []
        : [...replica.state.topics()]
            .filter((topic) => topic.id > id && readable(topic))
            .sort((one, other) => one.id - other.id),
  };
}

function hasPositions({ state }: Replica, group: Uint8Array, scope: Scope): boolean {
  for (const id of state.groups.topicsOf(group))
    if (hasName(scope, state.byId(id)?.name ?? "")) return true;
  return false;
}
