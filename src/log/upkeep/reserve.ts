// How much free disk space a node reserves.

const MIB = 1 << 20;

/**
 * The free disk space below which a node refuses new records: two segments and 64 MiB, so that its background work always
 * has room. On a small volume the reserve is an eighth of the volume, but at least one segment and 8 MiB.
 */
export const reserveFor = (segmentBytes: number, volumeBytes: number): number =>
  Math.min(2 * segmentBytes + 64 * MIB, Math.max(segmentBytes + 8 * MIB, volumeBytes / 8));
