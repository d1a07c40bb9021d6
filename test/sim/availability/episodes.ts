// The faults of the simulation of availability, each with what the cluster must do about it.

/** Fsyncs in a row, at worst. A write waits for the one before it, and for a new segment with its manifest. */
const WRITE_SYNCS = 14;
/** Two rounds of votes, the first entry of the term, and a truncation before it. */
const ELECTION_SYNCS = WRITE_SYNCS + 16;
/** The rounds of an election with a split vote. */
const ROUNDS_MS = 1800;

/** Runs a fault that must change no leader, and leave no write with an unknown outcome. */
function harmless(world, fault) {
  const { byPriority, term, unknown } = world;
  fault();
  world.expectCommit(0, WRITE_SYNCS);
  world.pass(2000);
  if (world.byPriority > byPriority) return;
  world.claim(world.term === term && world.unknown === unknown, "A healthy leader is deposed");
}

/** Runs a fault for which no node may send its reader away. */
function unnoticed(world, fault) {
  const { refusals } = world.readers;
  fault();
  // An election on the slowest disks outlasts the patience of a node.
  if (world.syncMs < 1000)
    world.claim(world.readers.refusals === refusals, "A reader is sent away");
}

/** Cuts links between nodes for longer than a reader may wait. */
function partition(world, node, others) {
  for (const other of others) world.cluster.block(node, other);
  world.expectCommit(ROUNDS_MS + 3000, ELECTION_SYNCS);
  world.pass(20_000);
  world.claim(node.broker.status().reason === "no_leader", "A node without a leader is ready");
  world.cluster.heal();
}

function stall(nodes, meanwhile) {
  for (const { pace } of nodes) pace.isStalled = true;
  meanwhile();
  for (const { pace } of nodes) pace.isStalled = false;
}

function loseLeader(world, leader, isSilent) {
  world.cluster.network.crash(leader.id, isSilent);
  leader.kill();
  unnoticed(world, () => world.expectCommit(ROUNDS_MS + (isSilent ? 1200 : 0), ELECTION_SYNCS));
  leader.start();
}

export const EPISODES = {
  kill: (world, leader) => loseLeader(world, leader, false),
  silent_loss: (world, leader) => loseLeader(world, leader, true),
  pause: (world, leader) =>
    harmless(world, () => {
      leader.isPaused = true;
      unnoticed(world, () => world.pass(world.pick([400, 800, 1300])));
      leader.isPaused = false;
    }),
  pause_of_all: (world) =>
    harmless(world, () => {
      for (const node of world.cluster.nodes) node.isPaused = true;
      world.pass(15_000);
      for (const node of world.cluster.nodes) node.isPaused = false;
    }),
  stall_of_all: (world) =>
    harmless(world, () =>
      stall(world.cluster.nodes, () => world.pass(world.pick([1000, 3000, 8000]))),
    ),
  short_stall: (world, leader) =>
    harmless(world, () => stall([leader], () => unnoticed(world, () => world.pass(800)))),
  large_write: (world) =>
    harmless(world, () => {
      world.write(new Uint8Array(16_000));
      world.pass(3000);
    }),
  broken_link: (world, leader) =>
    harmless(world, () => {
      world.cluster.block(leader, world.pick(world.cluster.followers()));
      world.pass(6000);
      world.expectCommit(0, WRITE_SYNCS);
      world.cluster.heal();
    }),
  hung_follower(world) {
    const follower = world.pick(world.cluster.followers());
    harmless(world, () =>
      stall([follower], () => {
        world.expectCommit(0, WRITE_SYNCS);
        world.pass(11_000);
        world.claim(follower.broker.status().reason === "disk_slow", "A hung follower is ready");
      }),
    );
  },
  hung_leader(world, leader) {
    stall([leader], () => world.expectCommit(10_000 + ROUNDS_MS, ELECTION_SYNCS));
    if (!world.features.priorities) return;
    world.pass(15_000);
    world.claim(!leader.replica.isLeading, "A node that has stalled gets the lead back");
  },
  stalled_leader(world, leader) {
    const { unknown } = world;
    stall([leader], () => unnoticed(world, () => world.pass(3000)));
    world.expectCommit(ROUNDS_MS, ELECTION_SYNCS);
    world.claim(world.unknown === unknown, "A stall loses the outcome of a write");
  },
  hand_over(world, leader) {
    const { unknown } = world;
    const answer = leader.replica.handOver.request();
    // Writes go on while the successor proves its disk.
    for (let ms = 0; ms < 5000 && leader.broker.writeGate() === undefined; ms += 100)
      world.pass(100);
    unnoticed(world, () => world.expectCommit(0, ELECTION_SYNCS));
    // With fsyncs of 1 s, the successor may save its vote after the pause has ended, and then depose a leader that writes again.
    if (world.syncMs >= 1000 && /did not take over in time/.test(Bun.peek(answer).error?.message))
      return;
    world.claim(world.unknown === unknown, "A hand-over loses the outcome of a write");
  },
};

/** They leave the links of clients intact. */
export const PARTITIONS = {
  cut_off_leader: (world, leader) => partition(world, leader, world.cluster.followers()),
  cut_off_follower(world, leader) {
    const [follower, ...others] = world.cluster.followers();
    partition(world, follower, world.pick([[leader], [leader, ...others]]));
  },
};
