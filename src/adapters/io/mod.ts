// Adapters of the log's `Disk` port for a real data directory, the lock on that directory, and the node's listening socket.
// Never decides what is written where, never retries, never caches: the log decides. Invariants: a completion without an error
// means that the bytes are on the medium; memory that was passed in is not accessed after its completion. Called by `wiring`
// and `cli/`, which lock the directory first, and open one disk on it.

export { systemClock } from "./clock.ts";
export { openDisk, probeDisk } from "./detect.ts";
export { findDuckDb } from "./duckdb-library.ts";
export { loadCrc32c } from "./ffi-crc32c.ts";
export { landlockVersion } from "./ffi-landlock.ts";
export { outputState } from "./ffi-pipe.ts";
export { attempt } from "./file-errors.ts";
export { LOCK_NAME, NodeFiles, volumeBytes, writeFully } from "./files.ts";
export { Listener } from "./listener.ts";
export { isLocked, lockDirectory } from "./lock.ts";
export { MappedReads } from "./mapped-reads.ts";
export { platform } from "./platform.ts";
export { reportStarted } from "./service-manager.ts";
